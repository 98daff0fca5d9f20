//! The manual's health check for Argo CD, run by Lua 5.1, the version that Argo CD embeds.

use std::io::ErrorKind;
use std::process::Command;

#[test]
fn the_health_check_accepts_only_the_proof_of_the_current_token_and_spec() {
    let page = std::fs::read_to_string(super::root().join("docs/src/wait.md")).unwrap();
    let check = page.split("```lua\n").nth(1).unwrap().split("```").next().unwrap();
    let site = |token: &str, generation: u8, status: &str, reason: &str| {
        format!(
            "{{metadata = {{generation = {generation}, annotations = {{['garage.rajsingh.info/verify-redundancy'] = {token}}}}},
              status = {{redundancy = {{verification = {{requestToken = 'one'}}}}, conditions = {{
                {{type = 'Ready', status = 'True', observedGeneration = 1}},
                {{type = 'FullyReplicated', status = '{status}', reason = '{reason}', observedGeneration = 1}}}}}}}}"
        )
    };
    for (object, health) in [
        (site("'one'", 1, "True", "Verified"), "Healthy"),
        (site("nil", 1, "True", "Verified"), "Healthy"),
        (site("'two'", 1, "True", "Verified"), "Progressing"),
        (site("'two'", 1, "False", "Stalled"), "Progressing"),
        (site("'one'", 2, "True", "Verified"), "Progressing"),
        (site("'one'", 1, "False", "Verifying"), "Progressing"),
        (site("'one'", 1, "False", "Stalled"), "Degraded"),
        (site("'one'", 1, "False", "MetadataMayBeLost"), "Degraded"),
        ("{metadata = {generation = 1}}".to_owned(), "Progressing"),
    ] {
        let program =
            format!("obj = {object}\nlocal function check()\n{check}\nend\nio.write(check().status)");
        let output = match Command::new("lua5.1").args(["-e", &program]).output() {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return eprintln!("skipped: lua5.1 is missing (Debian: apt-get install lua5.1)");
            }
            output => output.unwrap(),
        };
        let printed = [output.stdout, output.stderr].concat();
        assert_eq!(String::from_utf8_lossy(&printed), health, "{object}");
    }
}
