#![allow(clippy::unwrap_used, clippy::panic)]
use super::*;

fn flags(nodes: &[&str], config: Option<&Path>) -> Flags {
    Flags {
        nodes: nodes.iter().map(|&node| node.to_owned()).collect(),
        config: Some(config.map_or_else(|| PathBuf::from("/dev/null"), Path::to_owned)),
        ..Flags::default()
    }
}

fn found(flags: &Flags, environment: &[(&str, &str)]) -> Result<Access, Failure> {
    Access::find(flags, |name| {
        environment.iter().find(|(n, _)| *n == name).map(|(_, value)| (*value).to_owned())
    })
}

#[test]
fn an_address_is_read_as_people_write_it() {
    for (text, means) in [
        ("10.0.0.1", "10.0.0.1:3903"),
        ("10.0.0.1:13903", "10.0.0.1:13903"),
        ("http://node-1.example:3903/", "node-1.example:3903"),
        ("node-1", "node-1:3903"),
        ("fd00::1", "[fd00::1]:3903"),
        ("[fd00::1]", "[fd00::1]:3903"),
        ("[fd00::1]:13903", "[fd00::1]:13903"),
        ("https://node-1.example/", "https://node-1.example"),
        ("http://proxy.example:8080/node-1/", "http://proxy.example:8080/node-1"),
    ] {
        assert_eq!(Address::parse(text, PORT).unwrap().to_string(), means, "{text}");
    }
    for text in [
        "",
        "https://me:secret@node-1",
        "/run/admin.sock",
        "ftp://node-1",
        "node-1:port",
        "node 1",
        "node-1/admin",
        "user@node-1",
    ] {
        let failure = Address::parse(text, PORT).unwrap_err();
        assert_eq!(failure.code, holdfast_terminal::code::USAGE, "{text}");
        assert!(
            failure.what.contains("10.0.0.1:3903") && !failure.what.contains("secret"),
            "{}",
            failure.what
        );
    }
}

#[test]
fn garages_own_file_gives_tokens_port_and_timeout_and_is_overruled() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("garage.toml");
    let text = "metadata_dir = \"/m\"\nrpc_timeout_msec = 600000\n[s3_api]\ns3_region = \"garage\"\n\
                [admin]\napi_bind_addr = \"[::]:13903\"\nadmin_token = \"from-file\"\n";
    std::fs::write(&file, text).unwrap();
    let access = found(&flags(&[], Some(&file)), &[]).unwrap();
    assert_eq!(access.addresses.iter().map(ToString::to_string).collect::<Vec<_>>(), ["127.0.0.1:13903"]);
    assert_eq!(access.admin, Secret::new("from-file"));
    assert_eq!((access.metrics, access.rpc_timeout), (None, Some(Duration::from_secs(600))));
    let access = found(&flags(&["a", "b:1", "a"], Some(&file)), &[("GARAGE_ADMIN_TOKEN", "mine")]).unwrap();
    assert_eq!(access.addresses.iter().map(ToString::to_string).collect::<Vec<_>>(), ["a:13903", "b:1"]);
    assert_eq!(access.admin, Secret::new("mine"));
}

#[test]
fn a_missing_setting_is_reported_with_its_fix_and_no_secret_is_shown() {
    let message = |flags: &Flags, environment: &[(&str, &str)]| found(flags, environment).unwrap_err().what;
    assert!(message(&flags(&[], None), &[]).contains("--nodes"));
    assert!(message(&flags(&["a"], None), &[]).contains("--admin-token-file"));
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("garage.toml");
    std::fs::write(&file, "[admin]\nadmin_token = \"very-secret\n").unwrap();
    let what = message(&flags(&["a"], Some(&file)), &[]);
    assert!(what.contains("line 2") && !what.contains("secret"), "{what}");
    assert!(message(&flags(&["a"], Some(&folder.path().join("none"))), &[]).contains("none"));
}

/// Reads `text` as the configuration file, with one address in `--nodes`.
fn with_config(text: impl AsRef<[u8]>, environment: &[(&str, &str)]) -> Result<Access, Failure> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("garage.toml");
    std::fs::write(&file, text).unwrap();
    found(&flags(&["a"], Some(&file)), environment)
}

#[test]
fn a_configuration_that_cannot_be_used_gets_a_message_with_the_cause() {
    for (text, words) in [
        (
            &b"# managed\n\nreplication_factor = {{ factor }}\n"[..],
            &["line 3", "never filled in", "rendered"][..],
        ),
        (
            b"admin_bind_addr = '0.0.0.0:3903'\nadmin_token = 'x'\n",
            &["outside of the [admin]", "admin_bind_addr"],
        ),
        (b"[admin]\napi_bind_addr = '[::]:3903'", &["sets no admin token", "garage admin-token create"]),
        (
            b"[admin]\nadmin_token_file = '/no/such/file'",
            &["/no/such/file", "admin_token_file in", "--admin-token-file"],
        ),
        (b"[admin]\nadmin_token\xc2\xa0= 'x'\n", &["line 2", "non-breaking space"]),
        (b"# Gr\xf6\xdfe\n", &["not UTF-8", "save it as UTF-8"]),
    ] {
        let what = with_config(text, &[]).unwrap_err().what;
        assert!(words.iter().all(|word| what.contains(word)), "{words:?}: {what}");
    }
}

#[test]
fn a_file_from_windows_gives_the_same_result() {
    let text = "\u{feff}[admin]\r\napi_bind_addr = '[::]:3902' #\r\nadmin_token = 'x'\r\n";
    for bytes in [Vec::from(text), text.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
        let access = with_config(bytes, &[]).unwrap();
        assert_eq!((access.admin, access.addresses[0].to_string()), (Secret::new("x"), "a:3902".to_owned()));
    }
}

#[test]
fn a_credential_that_may_not_be_needed_does_not_stop_a_command() {
    let text = "[admin]\nadmin_token_file = '/no/such/file'\nmetrics_token_file = '/no/such/metrics'\n";
    let access = with_config(text, &[("GARAGE_ADMIN_TOKEN", "mine")]).unwrap();
    assert_eq!(access.metrics, None);
    assert!(access.metrics_origin.unwrap().unwrap_err().contains("/no/such/metrics"));
    let unused = Flags { ca_file: Some("/no/such/ca".into()), ..flags(&["a"], None) };
    assert!(found(&unused, &[("GARAGE_ADMIN_TOKEN", "mine")]).unwrap().http().is_ok());
    let needed = Flags { nodes: vec!["https://a".to_owned()], ..unused };
    let what = found(&needed, &[("GARAGE_ADMIN_TOKEN", "mine")]).unwrap().http().unwrap_err().what;
    assert!(what.contains("/no/such/ca"), "{what}");
}

#[test]
fn a_refusal_names_the_origin_of_the_token_and_never_the_token() {
    for (line, words) in [
        ("admin_token = '${SECRET_NAME}'", "placeholder (${...})"),
        ("admin_token = '$(secret command)'", "placeholder ($(...))"),
        ("admin_token = '__SECRET__'", "placeholder (__NAME__)"),
        ("admin_token = 'secret'\nadmin_token_file = '/run/token'", "both the token and a token file"),
        ("admin_token = 'id.secret'", "garage admin-token list"),
        ("admin_token = 'secret'", "the one that Garage runs with"),
    ] {
        let access = with_config(format!("[admin]\n{line}\n"), &[]).unwrap();
        let what = crate::causes::explain(&access, crate::observation::ProbeError::TokenRefused, false);
        assert!(what.contains(words) && what.contains("admin_token in "), "{what}");
        assert!(!what.to_lowercase().contains("secret"), "{what}");
    }
}

#[test]
fn the_node_of_the_configuration_is_remembered_and_its_binding_is_explained() {
    let token = [("GARAGE_ADMIN_TOKEN", "mine")];
    let access = with_config("[admin]\napi_bind_addr = '[::1]:3903'\n", &token).unwrap();
    assert_eq!(access.own.unwrap().to_string(), "[::1]:3903");
    assert!(access.note.unwrap().contains("other machines cannot reach"));
    let access = with_config("[admin]\napi_bind_addr = '/run/admin.sock'\n", &token).unwrap();
    assert!(access.own.is_none() && access.note.unwrap().contains("Unix socket /run/admin.sock"));
}
