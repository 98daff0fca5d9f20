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

    use super::super::read;
    use super::*;

    fn back(value: &Value) -> Value {
        let text = to_yaml(value);
        // A port of libyaml, as kubectl's parser is.
        assert_eq!(serde_norway::from_str::<Value>(&text).ok().as_ref(), Some(value), "{text}");
        let mut documents = read(&text).1;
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
            "08",
            "0X1F",
            "1_000",
            "1_0.5",
            "+.inf",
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
            assert_eq!(back(&json!({word: word})), json!({word: word}));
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

    const NUMERIC: &str = "[-+]?[0189_.]{1,3}[xXoObBeE]?[-+]?[0189_]{0,2}";

    fn value() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            any::<u64>().prop_map(Value::from),
            any::<String>().prop_map(Value::from),
            "[ a-zA-Z0-9:#'\"\\\\{}\\[\\],&*!|>%@`\n\t~.-]{0,12}".prop_map(Value::from),
            NUMERIC.prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 20, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::vec((prop_oneof!["[ a-z:#'0-9<-]{0,6}", NUMERIC], inner), 0..4)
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
    }
}
