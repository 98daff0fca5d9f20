//! Gives a YAML scalar the value that kubectl gives it, which includes YAML 1.1 words such as `yes`.

use base64::Engine as _;
use serde_json::{Number, Value};

/// `tag` is the name of a standard tag, such as `str`. kubectl reads a scalar with any other tag as a string.
pub(super) fn resolve(text: String, is_plain: bool, tag: Option<&str>) -> Result<Value, &'static str> {
    let fits: fn(&Value) -> bool = match tag {
        None if is_plain => |_| true,
        Some("null") => Value::is_null,
        Some("bool") => Value::is_boolean,
        Some("int" | "float") => Value::is_number,
        Some("binary") => {
            let bytes = base64::engine::general_purpose::STANDARD.decode(text.replace(['\r', '\n'], ""));
            let bytes = bytes.map_err(|_| "the value of !!binary is not base64")?;
            return Ok(String::from_utf8_lossy(&bytes).into());
        }
        _ => return Ok(text.into()),
    };
    let value = match text.as_str() {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "true" | "True" | "TRUE" | "yes" | "Yes" | "YES" | "y" | "Y" | "on" | "On" | "ON" => true.into(),
        "false" | "False" | "FALSE" | "no" | "No" | "NO" | "n" | "N" | "off" | "Off" | "OFF" => false.into(),
        ".nan" | ".NaN" | ".NAN" | ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" | "-.inf"
        | "-.Inf" | "-.INF" => return Err("this is a number that JSON does not have; put it in quotes"),
        _ => number(&text).map_or_else(|| text.into(), Value::Number),
    };
    if fits(&value) { Ok(value) } else { Err("the value does not have the type of its tag") }
}

fn number(text: &str) -> Option<Number> {
    if !text.starts_with(|c: char| c.is_ascii_digit() || matches!(c, '+' | '-' | '.'))
        || text.starts_with("._")
    {
        return None;
    }
    let text = text.replace('_', "").to_ascii_lowercase();
    let digits = text.strip_prefix(['+', '-']).unwrap_or(&text);
    let prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)];
    let (rest, radix) =
        prefixes.into_iter().find_map(|(prefix, radix)| Some((digits.strip_prefix(prefix)?, radix)))?;
    let whole = u64::from_str_radix(rest, radix).ok().filter(|_| !rest.starts_with('+')).map(i128::from);
    let whole = whole.and_then(|it| Number::from_i128(if text.starts_with('-') { -it } else { it }));
    // What is not a whole number in its base may still be a decimal one, such as 08.
    whole.or_else(|| Number::from_f64(text.parse().ok()?).map(whole_if_possible))
}

/// kubectl sends `3.0` as `3`.
pub(super) fn whole_if_possible(number: Number) -> Number {
    let whole = number.as_f64().filter(|_| number.is_f64()).and_then(|it| it.to_string().parse().ok());
    whole.and_then(Number::from_i128).unwrap_or(number)
}
