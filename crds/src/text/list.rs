//! Names the first items of a list in a message, and counts the rest.

use std::fmt::Display;

/// ` and 2 more` for three items, of which a message names the first. Empty for a single one.
pub fn others(all: usize) -> String {
    more(" ", all.saturating_sub(1))
}

/// At most so many items, such as `a, b and 2 more`.
pub fn some_of(items: impl IntoIterator<Item: Display>, most: usize) -> String {
    shortened(items, most, ", ", " ")
}

/// As [`some_of`] for long items, with the separator before the count too: `a; b; and 2 more`.
pub fn separated(items: impl IntoIterator<Item: Display>, most: usize, separator: &str) -> String {
    shortened(items, most, separator, separator)
}

fn shortened(items: impl IntoIterator<Item: Display>, most: usize, separator: &str, last: &str) -> String {
    let mut items = items.into_iter().fuse();
    let named: Vec<String> = items.by_ref().take(most).map(|item| item.to_string()).collect();
    named.join(separator) + &more(last, items.count())
}

fn more(separator: &str, count: usize) -> String {
    if count == 0 { String::new() } else { format!("{separator}and {count} more") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_items_beyond_the_limit_are_counted() {
        assert_eq!([0, 2, 3].map(|all| some_of(1..=all, 2)), ["", "1, 2", "1, 2 and 1 more"]);
        assert_eq!(separated(1..=4, 2, "; "), "1; 2; and 2 more");
        assert_eq!([0, 1, 3].map(others), ["", "", " and 2 more"]);
    }
}
