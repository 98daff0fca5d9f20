//! The standalone commands send the admin token only to the addresses that they were given.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpListener;
use std::process::Command;

use holdfast_tests::bed::beside_the_program;

#[test]
fn the_standalone_commands_follow_no_redirect_and_use_no_proxy() {
    let [node, elsewhere] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let (address, other) =
        (node.local_addr().unwrap(), format!("http://{}", elsewhere.local_addr().unwrap()));
    let redirect =
        format!("HTTP/1.1 307 Temporary Redirect\r\nLocation: {other}/\r\nContent-Length: 0\r\n\r\n");
    std::thread::spawn(move || {
        for mut stream in node.incoming().flatten() {
            // A client may close its connection at any time.
            let _ = stream.read(&mut [0; 8192]).and_then(|_| stream.write_all(redirect.as_bytes()));
        }
    });
    elsewhere.set_nonblocking(true).unwrap();
    let home = tempfile::tempdir().unwrap();
    // The comments of a CA bundle may be in any encoding.
    let bundle = home.path().join("ca.pem");
    let certificate = rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap().cert.pem();
    std::fs::write(&bundle, [b"# M\xfcller CA\n", certificate.as_bytes()].concat()).unwrap();
    // Only the node's own answer leads to each message.
    for (scheme, message) in [("http", "redirects are not followed"), ("https", "serves plain HTTP")] {
        let output = Command::new(beside_the_program("garage-holdfast"))
            .args(["status", "--nodes", &format!("{scheme}://{address}")])
            .env_clear()
            .envs(["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"].map(|name| (name, &other)))
            .env("HOME", home.path())
            .env("HOLDFAST_CA_FILE", &bundle)
            .env("GARAGE_ADMIN_TOKEN", "token")
            .output()
            .unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(printed.contains(message), "{printed}");
        assert_eq!(elsewhere.accept().unwrap_err().kind(), ErrorKind::WouldBlock, "{scheme}");
    }
}
