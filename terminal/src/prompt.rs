//! Asks for a confirmation.

/// Asks whether to continue, and blocks until a line arrives on standard input. `None` if no answer can be read.
pub fn confirm() -> Option<bool> {
    eprint!("Continue? [y/N] ");
    std::io::stdin().lines().next()?.ok().map(|line| is_yes(&line))
}

fn is_yes(answer: &str) -> bool {
    matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
}

#[cfg(test)]
mod tests {
    use super::is_yes;

    #[test]
    fn only_a_yes_is_a_yes() {
        assert!(is_yes("y\n") && is_yes(" YES \n"));
        assert!(!is_yes("") && !is_yes("\n") && !is_yes("yup") && !is_yes("n"));
    }
}
