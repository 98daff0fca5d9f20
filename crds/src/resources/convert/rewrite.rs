//! Writes a converted YAML document in the style of its source. A field that only moved keeps its lines, comments, quotes
//! and placeholders.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use serde_json::{Map, Value, json};

use crate::text::manifest::{Node, Position, comments, has_placeholder, read, to_yaml};

/// The mappings whose fields conversion moves or changes one by one. Everything below them stays whole.
const SPLIT: [&[&str]; 6] =
    [&[], &["metadata"], &["metadata", "annotations"], &["spec"], &["spec", "storage"], &["spec", "gateway"]];

/// Where a field of a tier or of a flat spec can come from.
const TIERS: Range<usize> = 3..6;

/// The text of `after`, and how many comments of the old text are not in it.
pub(super) fn rewrite(text: &str, after: &Value) -> (String, usize) {
    let Some(Ok(node)) = read(text).1.pop().map(|document| document.content) else {
        return (to_yaml(after), 0);
    };
    let source = Source::new(text, &node);
    let kept = source.write(after);
    // Guards against anchors, flow style and other unsupported syntax: the output must parse to the converted value.
    let is_right = |text: &str| {
        let mut read = read(text).1;
        read.len() == 1
            && read.pop().and_then(|d| d.content.ok()).is_some_and(|node| node.to_value() == *after)
    };
    let written = Some(kept).filter(|text| is_right(text)).unwrap_or_else(|| {
        let plain = to_yaml(after);
        Some(source.with_placeholders(&plain))
            .filter(|text| *text != plain && is_right(text))
            .unwrap_or(plain)
    });
    let lost = comments(text).saturating_sub(comments(&written));
    (written, lost)
}

/// A field of one of the split mappings.
struct Field<'s> {
    value: &'s Node,
    /// Its lines, with the comments before it.
    lines: Range<usize>,
    /// The line of its key.
    key: usize,
    /// Spaces before its key.
    indent: usize,
}

struct Source<'s> {
    lines: Vec<&'s str>,
    /// By the index in [`SPLIT`] and the name.
    fields: HashMap<(usize, &'s str), Field<'s>>,
    /// Comments after the last field of a split mapping that are indented less than its fields.
    tails: Vec<(usize, Range<usize>)>,
    /// Placeholders without quotes, by their quoted form. What they become need not be a string.
    bare: HashMap<String, &'s str>,
}

impl<'s> Source<'s> {
    fn new(text: &'s str, root: &'s Node) -> Self {
        let lines: Vec<&str> = text.lines().collect();
        let mut source = Self { fields: HashMap::new(), tails: Vec::new(), bare: HashMap::new(), lines };
        let dollars = (1..).zip(text.lines()).flat_map(|(line, text)| {
            (1..)
                .zip(text.chars())
                .filter(|(_, it)| *it == '$')
                .map(move |(column, _)| Position { line, column })
        });
        source.find_bare(root, &dollars.collect());
        source.split(0, root, 0..source.lines.len());
        source
    }

    fn starts_with(&self, node: &Node, first: char) -> bool {
        let line = self.lines.get(node.at.line - 1).copied().unwrap_or_default();
        line.chars().nth(node.at.column - 1) == Some(first)
    }

    /// `dollars` are the positions of all `$`. A quoted value begins with its quote instead.
    fn find_bare(&mut self, node: &'s Node, dollars: &HashSet<Position>) {
        if let Some(text) = node.as_str()
            && has_placeholder(text)
            && dollars.contains(&node.at)
        {
            self.bare.insert(json!(text).to_string(), text);
        }
        node.elements()
            .iter()
            .chain(node.members().iter().map(|(_, value)| value))
            .for_each(|n| self.find_bare(n, dollars));
    }

    /// Finds the lines of each field, if the mapping is in block style.
    fn split(&mut self, within: usize, node: &'s Node, region: Range<usize>) {
        let members = node.members();
        let Some((first, _)) = members.first() else { return };
        let indent = first.at.column - 1;
        let in_order = members.keys().is_sorted_by(|a, b| a.at.line < b.at.line);
        let in_block = members.iter().all(|(name, _)| {
            let line = self.lines.get(name.at.line - 1).copied().unwrap_or_default();
            region.contains(&(name.at.line - 1)) && line.len() - line.trim_start().len() == indent
        });
        if !in_order || !in_block || self.starts_with(node, '{') {
            return;
        }
        let end = self.before_comments(region.clone(), indent, false);
        let mut start = region.start;
        for (index, (name, value)) in members.iter().enumerate() {
            let key = name.at.line - 1;
            let end = match members.get_index(index + 1) {
                Some((next, _)) => self.before_comments(key + 1..next.at.line - 1, indent, true),
                None => end.max(key + 1),
            };
            self.fields.insert((within, &name.text), Field { value, lines: start..end, key, indent });
            let path = [SPLIT.get(within).copied().unwrap_or_default(), &[name.text.as_str()]].concat();
            if let Some(inner) = SPLIT.iter().position(|split| *split == path) {
                self.split(inner, value, key + 1..end);
            }
            start = end;
        }
        self.tails.push((within, end..region.end));
    }

    /// Where the comments and empty lines begin that end a region, and do not belong to its last field. Those as deep
    /// as the fields belong to the next one, where there is one.
    fn before_comments(&self, region: Range<usize>, indent: usize, next: bool) -> usize {
        let is_apart = |line: &&str| {
            let text = line.trim_start();
            let depth = line.len() - text.len();
            text.is_empty() || (text.starts_with('#') && (depth < indent || (next && depth == indent)))
        };
        let lines = self.lines.get(region.clone()).unwrap_or_default();
        region.end - lines.iter().rev().take_while(|line| is_apart(line)).count()
    }

    fn write(&self, after: &Value) -> String {
        let mut out = Vec::new();
        if let Value::Object(members) = after {
            self.write_fields(members, 0, 0, &mut out);
        }
        out.join("\n") + "\n"
    }

    fn write_fields(
        &self,
        members: &Map<String, Value>,
        within: usize,
        indent: usize,
        out: &mut Vec<String>,
    ) {
        for (name, value) in members {
            let own = self.fields.get(&(within, name));
            let elsewhere = TIERS.filter(|_| TIERS.contains(&within));
            let moved = elsewhere.filter_map(|tier| self.fields.get(&(tier, name)));
            if let Some(same) = own.into_iter().chain(moved).find(|field| field.value.to_value() == *value) {
                self.copy(same.lines.clone(), same.indent, indent, out);
                continue;
            }
            if let Some(own) = own {
                self.copy(own.lines.start..own.key, own.indent, indent, out);
            }
            let path = [SPLIT.get(within).copied().unwrap_or_default(), &[name.as_str()]].concat();
            let inner = SPLIT.iter().position(|split| *split == path);
            match (value, inner) {
                (Value::Object(members), Some(inner)) if !members.is_empty() => {
                    let first = self.fields.iter().find(|((of, _), _)| *of == inner);
                    let deeper = if let (Some(own), Some((_, first))) = (own, first) {
                        self.copy(own.key..own.key + 1, own.indent, indent, out);
                        first.indent.saturating_sub(own.indent)
                    } else {
                        out.push(format!("{}{name}:", " ".repeat(indent)));
                        2
                    };
                    self.write_fields(members, inner, indent + deeper, out);
                }
                _ => match own.and_then(|own| self.replaced(own, value)) {
                    Some(line) => out.push(line),
                    None => self.write_new(name, value, indent, out),
                },
            }
        }
        if let Some((_, tail)) = self.tails.iter().find(|(of, _)| *of == within) {
            self.copy(tail.clone(), 0, 0, out);
        }
    }

    /// The line of a string with another one in its place.
    fn replaced(&self, field: &Field<'_>, value: &Value) -> Option<String> {
        let (old, new) = (field.value.as_str()?, value.as_str()?);
        let line = self.lines.get(field.key).filter(|_| field.value.at.line == field.key + 1)?;
        let (start, _) = line.char_indices().nth(field.value.at.column - 1)?;
        let (before, rest) = line.split_at(start);
        rest.contains(old).then(|| before.to_owned() + &rest.replacen(old, new, 1))
    }

    fn write_new(&self, name: &str, value: &Value, indent: usize, out: &mut Vec<String>) {
        let text = self.with_placeholders(&to_yaml(&json!({ name: value })));
        out.extend(text.lines().map(|line| match line {
            "" => String::new(),
            line => " ".repeat(indent) + line,
        }));
    }

    /// Unquotes the placeholders that were unquoted in the input.
    fn with_placeholders(&self, text: &str) -> String {
        let unquoted = |line: &str| {
            let (before, value) = line.split_at(line.rfind(" \"$")? + 1);
            Some(format!("{before}{}\n", self.bare.get(value.strip_suffix('\n')?)?))
        };
        text.split_inclusive('\n').map(|line| unquoted(line).unwrap_or_else(|| line.to_owned())).collect()
    }

    /// Copies lines from one depth to another. An empty line is nothing to begin with.
    fn copy(&self, lines: Range<usize>, from: usize, to: usize, out: &mut Vec<String>) {
        let lines = self.lines.get(lines).unwrap_or_default();
        let begins = out.last().is_none_or(|before| before.is_empty() || before.ends_with(':'));
        let skipped = lines.iter().take_while(|line| begins && line.trim().is_empty()).count();
        for line in lines.iter().skip(skipped) {
            let text = line.trim_start();
            let depth = line.len() - text.len();
            let spaces = if text.is_empty() { 0 } else { (depth + to).saturating_sub(from) };
            out.push(" ".repeat(spaces) + text);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use crate::resources::convert::Version;
    use crate::resources::convert::stream::convert_stream;
    use crate::text::manifest::read;

    const OLD: &str = "\
# The site in the cellar.
apiVersion: garage.rajsingh.info/v1beta1 # since spring
kind: GarageCluster
metadata:
  name: site-a
  annotations:
    note: 'yes' # a word

spec:
  # Three machines, three copies.
  replicas: ${COUNT}
  zone: \"${ZONE}\"

  storage:
    # A slow disk.
    data:
      size: 1Ti # of four
  resources:
    limits:
      memory: ${MEMORY:=1Gi}
    # Nothing else yet.
# Ask Kim before a change.
";

    const NEW: &str = "\
# The site in the cellar.
apiVersion: garage.rajsingh.info/v1beta2 # since spring
kind: GarageCluster
metadata:
  name: site-a
  annotations:
    note: 'yes' # a word

spec:
  storage:
    # Three machines, three copies.
    replicas: ${COUNT}
    resources:
      limits:
        memory: ${MEMORY:=1Gi}
      # Nothing else yet.
    # A slow disk.
    data:
      size: 1Ti # of four
  zone: \"${ZONE}\"
# Ask Kim before a change.
";

    #[test]
    fn comments_quotes_and_placeholders_go_with_their_fields() {
        let up = convert_stream(OLD, Version::V1beta2).unwrap();
        assert_eq!((up.text.as_str(), up.left_out), (NEW, vec![]));
        let down = convert_stream(NEW, Version::V1beta1).unwrap();
        assert_eq!(down.left_out, vec![]);
        let value = |text: &str| read(text).1.pop().unwrap().content.unwrap().to_value();
        assert_eq!(value(&down.text), value(OLD));
        assert_eq!(down.text.matches('#').count(), OLD.matches('#').count(), "{}", down.text);
    }

    #[test]
    fn a_file_of_windows_stays_one() {
        let up = convert_stream(&OLD.replace('\n', "\r\n"), Version::V1beta2).unwrap();
        assert_eq!(up.text, NEW.replace('\n', "\r\n"));
    }

    /// v1beta1 carries pools in an annotation.
    #[test]
    fn comments_without_a_place_are_counted() {
        let pools = "apiVersion: garage.rajsingh.info/v1beta2\nkind: GarageCluster\nmetadata: {name: a} # short\nspec:\n  storage:\n    replicas: 0 # none\n    nodeLocalPools:\n    # The fast ones.\n    - name: fast # so far\n";
        let down = convert_stream(pools, Version::V1beta1).unwrap();
        let messages: Vec<String> = down.left_out.iter().map(|(at, what)| format!("{at}: {what}")).collect();
        assert_eq!(
            messages,
            ["1:1: 3 comments left out: v1beta1 expresses the commented fields differently"]
        );
        assert!(down.text.contains("replicas: 0 # none"), "{}", down.text);
    }

    #[test]
    fn placeholders_keep_their_quoting_in_a_document_that_is_written_anew() {
        let text = "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageCluster\nmetadata: {}\nspec: {replicas: $COUNT, zone: '${ZONE}'}\n";
        let up = convert_stream(text, Version::V1beta2).unwrap().text;
        assert!(up.contains("replicas: $COUNT\n") && up.contains("zone: \"${ZONE}\"\n"), "{up}");
    }

    /// Shapes that are not known here come out right, if without their comments.
    #[test]
    fn every_shape_is_read_as_what_was_converted() {
        for text in [
            "{apiVersion: garage.rajsingh.info/v1beta1, kind: GarageCluster, metadata: {}, spec: {replicas: 1, zone: a}}",
            "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageCluster\nmetadata: {}\nspec: {replicas: 1, # one\n  zone: a}\n",
            "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageCluster\nmetadata: {}\nspec:\n  zone: a\n  storage: {metadata: &v {size: 1Gi}, data: *v}\n  replicas: 1\n",
            "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageCluster\nmetadata: {}\nspec:\n  storage:\n    data: *later\n  podLabels: &later {a: b}\n",
            "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageCluster\nmetadata: {}\nspec:\n  podAnnotations:\n    a: |+\n      # no comment\n\n\n  zone: a\n",
            "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageCluster\nmetadata: {}\nspec:\n    replicas: 1\n    podAnnotations:\n      a: \"x\n  y\"\n",
            "kind: List\napiVersion: v1\nitems:\n- apiVersion: garage.rajsingh.info/v1beta1 # old\n  kind: GarageCluster\n  metadata: {}\n  spec: {replicas: 1}\n",
        ] {
            let Ok(node) = read(text).1.pop().unwrap().content else { continue };
            let before = node.to_value();
            let up = convert_stream(text, Version::V1beta2).unwrap().text;
            let down = convert_stream(&up, Version::V1beta1).unwrap().text;
            assert_eq!(
                read(&down).1.pop().unwrap().content.unwrap().to_value(),
                before,
                "{text}\n{up}\n{down}"
            );
        }
    }
}
