//! Invalid input and unmet preconditions.

use std::process::{Command, Stdio};

use holdfast_crds::ids::LayoutVersion;
use holdfast_reconciler::observe::{Role, StagedChange};
use holdfast_tests::bed::assets;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::garages::{Error, Garages, TOKEN};
use super::{Fixture, end, program};

/// One line on standard error that names what is wrong, and this exit code.
async fn refused(mut command: Command, code: i32, words: &[&str]) -> Result<(), Error> {
    let mut tries = 5;
    let (ended, output, log) = loop {
        let (ended, output, log) = end(command.spawn()?).await?;
        tries -= 1;
        // On an overloaded machine, Garage answers late and the command refuses for that reason instead.
        if tries == 0 || words.iter().all(|word| log.contains(word)) || !super::is_late(&log) {
            break (ended, output, log);
        }
    };
    assert_eq!((ended, output.as_str()), (Some(code), ""), "{words:?}: {log}");
    assert_eq!(log.lines().count(), 1, "{log}");
    assert!(words.iter().all(|word| log.contains(word)), "{words:?}: {log}");
    Ok(())
}

pub(crate) async fn bad_input_gets_one_clear_sentence_and_launches_nothing() -> Result<(), Error> {
    let fixture = Fixture::new(assets::GARAGE, 3).await?;
    let (nodes, state) = (fixture.garages.addresses(), fixture.state("state.json"));
    let verify = |nodes: &str| program("verify", nodes, &state);

    // A port on which nothing listens.
    let closed = TcpListener::bind("127.0.0.1:0").await?.local_addr()?.to_string();
    refused(verify(&closed), 1, &["no node answers", &closed, "could not connect"]).await?;
    refused(
        verify(&format!("{nodes},{closed}")),
        3,
        &["no node answers at", &closed, "no repair was started"],
    )
    .await?;
    let mut wrong = verify(&nodes);
    wrong.env("GARAGE_ADMIN_TOKEN", "wrong");
    refused(wrong, 1, &["the admin token was refused"]).await?;
    let mut without = verify(&nodes);
    without.env_remove("GARAGE_ADMIN_TOKEN");
    refused(without, 2, &["no admin token", "--admin-token-file"]).await?;
    refused(verify(&old_garage().await?), 1, &["Garage 2 is required"]).await?;

    let single = tempfile::tempdir()?;
    let one = Garages::start(&assets::garage(assets::GARAGE)?, single.path(), 1).await?;
    refused(verify(&one.addresses()), 5, &["one storage node", "no redundancy to verify"]).await?;

    // Another cluster's state file, an invalid file, and a full disk.
    let other = fixture.state("other.json");
    std::fs::write(&other, format!("{{\"format\": 1, \"asked\": {{\"{}\": \"a:1\"}}}}", one.nodes[0].id))?;
    refused(program("verify", &nodes, &other), 3, &["other.json", "another cluster", "--state"]).await?;
    let text = fixture.state("text.json");
    std::fs::write(&text, "what is this")?;
    refused(program("verify", &nodes, &text), 1, &["text.json", "not a state file"]).await?;
    refused(on_a_full_disk(&fixture, &nodes)?, 1, &["No space left on device", "--state"]).await?;

    let client = fixture.garages.client(0);
    let node = &fixture.garages.nodes[0];
    let role = |zone: &str, tags: &[&str]| StagedChange {
        id: node.id,
        role: Some(Role {
            zone: zone.to_owned(),
            capacity: Some(1_000_000_000),
            tags: tags.iter().map(|tag| (*tag).to_owned()).collect(),
        }),
    };
    client.update_layout(&[role("there", &[])], None).await?;
    fixture.wait_for_layout().await?;
    refused(
        verify(&nodes),
        3,
        &["a role change of node", &node.id.short(), "staged", "no repair was started"],
    )
    .await?;
    // Restore the original state, but with an operator's tags.
    client.update_layout(&[role("here", &["cluster:site-a/objects", "cluster-uid:1"])], None).await?;
    client.apply_layout(LayoutVersion(2)).await?;
    fixture.wait_for_layout().await?;
    fixture.garages.wait_healthy().await?;
    let annotation = "garage.rajsingh.info/verify-redundancy";
    refused(verify(&nodes), 3, &["kubectl holdfast verify -n objects site-a", annotation]).await?;
    // The flag gets past the tags, as far as the next refusal.
    let mut left_behind = verify(&format!("{nodes},{closed}"));
    left_behind.arg("--ignore-operator-tags");
    refused(left_behind, 3, &["no node answers at", &closed]).await?;

    assert_eq!(fixture.repairs().await?, [0, 0, 0]);
    Ok(())
}

/// What a Garage 1 answers to a call of the Admin API v2.
async fn old_garage() -> Result<String, Error> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut request = [0; 4096];
            let body = r#"{"code":"InvalidRequest","message":"Bad request: Unknown API endpoint: GET /v2/GetNodeInfo"}"#;
            let answer = format!(
                "HTTP/1.1 400 Bad Request\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
                body.len()
            );
            if client.read(&mut request).await.is_ok() {
                // The client may already have disconnected.
                let _ = client.write_all(answer.as_bytes()).await;
            }
        }
    });
    Ok(address)
}

/// `verify` in a mount namespace of its own, in which its folder is a file system without a free byte.
fn on_a_full_disk(fixture: &Fixture, nodes: &str) -> Result<Command, Error> {
    let folder = fixture.state("full");
    std::fs::create_dir_all(&folder)?;
    let script = "mount -t tmpfs -o size=16k disk \"$1\" && : >\"$1/state.lock\" && { cat /dev/zero >\"$1/rest\" 2>/dev/null || true; } && \
                  shift && exec \"$@\"";
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--mount", "sh", "-c", script, "sh"]).arg(&folder);
    command.arg(std::env::current_exe()?).args([
        "verify",
        "--nodes",
        nodes,
        "--config",
        "/dev/null",
        "--state",
    ]);
    command.arg(folder.join("state.json"));
    command.env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin").env("GARAGE_ADMIN_TOKEN", TOKEN);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    Ok(command)
}
