#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
//! The reader. The check `manifests` compares it with a real kubectl.

use proptest::prelude::*;
use rstest::rstest;
use serde_json::json;

use super::*;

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
        json!({"a": true, "b": 8, "c": 1000, "d": -5, "e": 1000, "f": "1.2.3", "g": "2Ti", "h": null, "i": "yes", "j": "5", "k": 31, "l": 0.5})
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
    let (_, documents) = read(
        "a: 1\n---\nb: [1\n---\nc: 3\n---\nkind: GarageKey\nkind: GarageKey\n---\ne: *none\n---\nf: &x 1\ng: *x\n",
    );
    let kinds: Vec<bool> = documents.iter().map(|d| d.content.is_ok()).collect();
    assert_eq!(kinds, [true, false, true, false, false, true]);
    assert_eq!(
        documents[3].content.as_ref().unwrap_err().to_string(),
        "8:1: the key \"kind\" is given twice"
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
    let lines = (1..12).map(|i| format!("a{i}: &a{i} [{}]\n", vec![format!("*a{}", i - 1); 10].join(", ")));
    let bomb = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned() + &lines.collect::<String>();
    assert!(read(&bomb).1[0].content.is_err());
    assert!(read(&"[".repeat(100_000)).1[0].content.is_err());
    assert!(read(&format!("a: {}", "[".repeat(100_000))).1[0].content.is_err());
    assert!(read(&"- ".repeat(100_000)).1[0].content.is_err());
}

#[test]
fn explicit_keys_override_merged_mappings() {
    let (_, documents) = read("base: &b {x: 1, z: 2}\nuse:\n  <<: *b\n  z: 3\n");
    assert_eq!(documents[0].content.as_ref().unwrap().to_value()["use"], json!({"x": 1, "z": 3}));
}

#[rstest]
#[case("a: 1\n\t\nb: 2\n", "2:1", "line 2 has a tab")]
#[case("a:\n-\tb\n", "2:2", "line 2 has a tab")]
#[case("%YAML 1.1\n---\na: 1\n", "2:1", "line 1 has a directive")]
#[case("a: 1\n--- b: 2\n", "2:1", "only a comment after ---")]
#[case("a: 1\n---\nb: [c?d]\n", "3:5", "put the value in quotes")]
#[case("a: 1\nb: c\u{1b}[0m\n", "2:5", "control characters")]
#[case("a: [1\nb: 2\n", "2:2", "begins in line 1")]
#[case("a: [!b, c]\n", "1:1", "begin with !")]
#[case("{\"a\":\n 1e999}", "2:2", "too large")]
fn an_error_names_its_place_and_cause(#[case] text: &str, #[case] at: &str, #[case] words: &str) {
    let error = read(text).1.into_iter().find_map(|document| document.content.err()).unwrap();
    assert!(error.at.to_string() == at && error.message.contains(words), "{error}");
}

#[test]
fn only_a_hash_outside_of_values_begins_a_comment() {
    assert_eq!(comments("# 1\na: '# no' # 2\nb: | # 3\n  # no\nc: [d#no, # 4\n  é] # 5\n# 6"), 6);
}

proptest! {
    /// The reader would report a panic of the parser as an error, so `comments` runs the parser without that protection.
    #[test]
    fn no_text_makes_the_reader_panic(text in "[ a-z:#'\"\\\\{}\\[\\],&*!|>%@`\r\n\t~.<?é-]{0,60}") {
        read(&text);
        comments(&text.replace('!', ""));
    }
}
