//! YAML output in block style. Strings are quoted whenever any YAML reader might take them for something else; kubectl
//! reads `yes` as a boolean, and an annotation that is no string is refused.

use serde::{Serialize, Serializer};
use serde_json::Value;
use serde_saphyr::DoubleQuoted;

/// Writes one document, without `---`, ending in a newline.
pub fn to_yaml(value: &Value) -> String {
    // A long line stays whole, so that it can be searched for and copied.
    let options = serde_saphyr::ser_options! { folded_wrap_chars: usize::MAX };
    // Every JSON value can be written, and its JSON text would be YAML too.
    serde_saphyr::to_string_with_options(&Quoting(value), options).unwrap_or_else(|_| format!("{value}\n"))
}

/// Flux or envsubst could turn an unquoted `${NAME}` into a number, and kubectl refuses a block scalar that begins with a tab.
fn needs_quotes(text: &str) -> bool {
    text.trim_start_matches('\n').starts_with('\t') || super::has_placeholder(text) && !text.contains('\n')
}

/// Quotes more strings than YAML requires.
struct Quoting<'a>(&'a Value);

impl Serialize for Quoting<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::String(text) if needs_quotes(text) => DoubleQuoted(text).serialize(serializer),
            Value::Array(list) => serializer.collect_seq(list.iter().map(Quoting)),
            Value::Object(map) => {
                serializer.collect_map(map.iter().map(|(key, value)| (key, Quoting(value))))
            }
            other => other.serialize(serializer),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use proptest::prelude::*;
    use serde_json::json;

    use super::super::{Format, read, read_yaml};
    use super::*;

    fn back(value: &Value) -> Value {
        let text = to_yaml(value);
        // A port of libyaml, as kubectl's parser is.
        assert_eq!(serde_norway::from_str::<Value>(&text).ok().as_ref(), Some(value), "{text}");
        let mut documents = read_yaml(&text);
        assert_eq!(documents.len(), 1, "{text}");
        documents.pop().unwrap().content.unwrap_or_else(|e| panic!("{e}: {text}")).to_value()
    }

    #[test]
    fn words_that_some_reader_takes_for_something_else_are_quoted() {
        for word in [
            "yes",
            "on",
            "y",
            "No",
            "true",
            "null",
            "~",
            "1",
            "1e3",
            "0x1",
            "0777",
            "1:30",
            "2026-01-01",
            "",
            " a",
            "a:",
            "a: b",
            "#c",
            "-",
            "<<",
            "=",
            "*a",
            "'tis",
            "${PORT}",
            "1.${MINOR}",
        ] {
            let text = to_yaml(&json!({"a": word}));
            assert!(text.starts_with("a: '") || text.starts_with("a: \""), "{text}");
            assert_eq!(back(&json!({"a": word})), json!({"a": word}));
        }
    }

    #[test]
    fn a_document_is_written_in_conventional_block_style() {
        let value = json!({
            "kind": "GarageCluster",
            "spec": {"storage": {"replicas": 3, "env": [{"name": "A", "value": "1"}, [1, []]], "data": {}}, "pools": []},
        });
        assert_eq!(
            to_yaml(&value),
            "kind: GarageCluster\nspec:\n  storage:\n    replicas: 3\n    env:\n    - name: A\n      value: \"1\"\n    - - 1\n      - []\n    data: {}\n  pools: []\n"
        );
        assert_eq!(back(&value), value);
    }

    #[test]
    fn sentences_and_multiline_strings_are_written_verbatim() {
        let value = json!({"a": "It's one, or [two]: see `c`.", "b": "Garage's own.", "c": ["x\n\n  y # z", "x\n"], "d": " x\ny"});
        assert_eq!(
            to_yaml(&value),
            "a: \"It's one, or [two]: see `c`.\"\nb: Garage's own.\nc:\n- |-\n  x\n\n    y # z\n- |\n  x\nd: |2-\n   x\n  y\n"
        );
        assert_eq!(back(&value), value);
    }

    #[test]
    fn text_that_begins_with_a_tab_is_read_back() {
        let value = json!(["\tb\nc", "\n\tb"]);
        assert_eq!(back(&value), value);
    }

    #[test]
    fn plain_words_are_what_kubectl_takes_them_for() {
        let (format, documents) = read(
            "a: yes\nb: 010\nc: 1_000\nd: -5\ne: 1e3\nf: 1.2.3\ng: 2Ti\nh:\ni: 'yes'\nj: !!str 5\nk: 0x1F\nl: .5\nm: -\n",
        );
        assert_eq!(format, Format::Yaml);
        assert!(documents[0].content.is_err(), "a bare dash is a list entry");
        let (_, documents) = read(
            "a: yes\nb: 010\nc: 1_000\nd: -5\ne: 1e3\nf: 1.2.3\ng: 2Ti\nh:\ni: 'yes'\nj: !!str 5\nk: 0x1F\nl: .5\n",
        );
        assert_eq!(
            documents[0].content.as_ref().unwrap().to_value(),
            json!({"a": true, "b": 8, "c": 1000, "d": -5, "e": 1000.0, "f": "1.2.3", "g": "2Ti", "h": null, "i": "yes", "j": "5", "k": 31, "l": 0.5})
        );
    }

    #[test]
    fn places_are_lines_and_columns_of_the_file() {
        let text =
            "# first\n---\na: 1\n---\nmetadata:\n  annotations:\n    k: v\n---\n\n---\n{\"x\": {\"y\": 1}}\n";
        let (_, documents) = read(text);
        assert_eq!(documents.len(), 3);
        let node = documents[1].content.as_ref().unwrap();
        let (name, value) = node.get(&["metadata", "annotations"]).unwrap().member("k").unwrap();
        assert_eq!((name.at.to_string(), value.at.to_string()), ("7:5".into(), "7:8".into()));
        let json = "{\"a\":1}\n  {\n \"b\": 2} ";
        let (format, documents) = read(json);
        assert_eq!((format, documents.len()), (Format::Json, 2));
        assert_eq!(documents[1].content.as_ref().unwrap().member("b").unwrap().0.at.to_string(), "3:2");
        assert_eq!(documents[1].content.as_ref().unwrap().at.to_string(), "2:3");
    }

    #[test]
    fn a_broken_document_does_not_hide_the_others() {
        let (_, documents) =
            read("a: 1\n---\nb: [1\n---\nc: 3\n---\nd: 1\nd: 2\n---\ne: *none\n---\nf: &x 1\ng: *x\n");
        let kinds: Vec<bool> = documents.iter().map(|d| d.content.is_ok()).collect();
        assert_eq!(kinds, [true, false, true, false, false, true]);
        assert_eq!(
            documents[3].content.as_ref().unwrap_err().to_string(),
            "8:1: the key \"d\" is given twice"
        );
        assert_eq!(documents[5].content.as_ref().unwrap().to_value(), json!({"f": 1, "g": 1}));
    }

    #[test]
    fn a_space_that_is_none_is_named() {
        let text = "a: 1\n---\nkind:\u{a0}GarageCluster\nmetadata:\n  name: a\n";
        let error = read(text).1.pop().unwrap().content.unwrap_err();
        assert!(error.message.contains("line 3 has a non-breaking space"), "{error}");
    }

    #[test]
    fn aliases_and_depth_are_bounded() {
        let lines =
            (1..12).map(|i| format!("a{i}: &a{i} [{}]\n", vec![format!("*a{}", i - 1); 10].join(", ")));
        let bomb = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned() + &lines.collect::<String>();
        assert!(read(&bomb).1[0].content.is_err());
        assert!(read(&"[".repeat(100_000)).1[0].content.is_err());
        assert!(read(&format!("a: {}", "[".repeat(100_000))).1[0].content.is_err());
        assert!(read(&"- ".repeat(100_000)).1[0].content.is_err());
    }

    #[test]
    fn explicit_keys_override_merged_mappings() {
        let (_, documents) = read("base: &b {x: 1, y: 2}\nuse:\n  <<: *b\n  y: 3\n");
        assert_eq!(documents[0].content.as_ref().unwrap().to_value()["use"], json!({"x": 1, "y": 3}));
    }

    fn value() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            any::<u64>().prop_map(Value::from),
            any::<String>().prop_map(Value::from),
            "[ a-zA-Z0-9:#'\"\\\\{}\\[\\],&*!|>%@`\n\t~.-]{0,12}".prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 20, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::vec(("[ a-z:#'0-9<-]{0,6}", inner), 0..4)
                    .prop_map(|m| Value::Object(m.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #[test]
        fn what_is_written_is_read_back(value in value()) {
            let value = json!({"root": value});
            prop_assert_eq!(back(&value), value);
        }

        #[test]
        fn no_text_makes_the_reader_panic(text in "[ a-z:#'\"\\\\{}\\[\\],&*!|>%@`\n\t~.<-]{0,60}") {
            read(&text);
        }
    }
}
