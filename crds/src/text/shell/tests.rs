#![allow(clippy::unwrap_used)]
use super::quote;

/// The arguments that `sh` passes to a command.
fn arguments(words: &str) -> Vec<String> {
    let script = format!(r"printf '%s\0' {words}");
    let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().split_terminator('\0').map(str::to_owned).collect()
}

#[test]
fn a_users_text_is_one_word_in_a_command() {
    assert_eq!(quote("10.0.0.1:3903"), "10.0.0.1:3903");
    assert_eq!(quote("[fd00::1]:3903"), "'[fd00::1]:3903'");
    assert_eq!(quote("it's; $(a) rack"), r#""it's; "'$(a) rack'"#);
    assert_eq!(quote(""), "''");
}

#[test]
fn sh_reads_back_the_original_text() {
    let samples =
        ["", "it's $HOME", "$(echo a)", "`echo a`", "{a,b}", "~/a", "a\\\nb", r#"{"a":"\"b\""}"#, "é\u{a0}"];
    let mut texts = samples.map(str::to_owned).to_vec();
    texts.extend(('\x01'..='\x7f').flat_map(|c| [c.to_string(), format!("a{c}b"), format!("'{c}\\{c}")]));
    let words: Vec<String> = texts.iter().map(|text| quote(text)).collect();
    assert_eq!(arguments(&words.join(" ")), texts);
}

#[test]
fn nul_stays_visible() {
    assert_eq!(arguments(&quote("/srv/da\0ta")), [r"/srv/da\0ta"]);
}
