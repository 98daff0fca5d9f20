//! The arguments and variables of a container.

/// A text that reaches the program as it is. Kubernetes expands `$(NAME)`, and turns `$$` into `$`.
pub fn literal(text: &str) -> String {
    text.replace('$', "$$")
}
