//! Asks for a confirmation without blocking the command.

/// Asks once. `None` if standard input has no answer. The thread that waits for it does not keep the process alive after Ctrl-C.
pub(crate) async fn ask() -> Option<bool> {
    let (send, answer) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || send.send(holdfast_terminal::prompt::confirm()));
    let answer = answer.await.ok().flatten();
    if answer.is_none() {
        eprintln!();
    }
    answer
}
