//! Interpolation of `${NAME}`, and env files, as the Compose specification defines them.

use super::Result;
use super::project::Budget;
use super::secrets::Withheld;
use super::value::untagged;
use serde_yaml::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use text::shown::abbreviate;

/// Maximum nesting of braces in `${A:-${B:-...}}`. Each level reads the text once more.
const MAX_DEPTH: usize = 20;

pub type Variables = BTreeMap<String, String>;

pub struct Interpolator<'a> {
    variables: &'a Variables,
    /// The earlier lines of the env file that is being read.
    earlier: Variables,
    /// Variables that were used without a value or a default, and so became empty.
    pub unset: BTreeSet<String>,
    budget: &'a Budget,
    /// If present, the values of variables become markers.
    withheld: Option<&'a Withheld>,
}

impl<'a> Interpolator<'a> {
    pub fn new(variables: &'a Variables, budget: &'a Budget) -> Self {
        Self {
            variables,
            earlier: Variables::new(),
            unset: BTreeSet::new(),
            budget,
            withheld: None,
        }
    }

    /// Runs `work` with markers in place of the values of variables.
    pub fn withholding<T>(
        &mut self,
        withheld: &'a Withheld,
        work: impl FnOnce(&mut Self) -> T,
    ) -> T {
        self.withheld = Some(withheld);
        let result = work(self);
        self.withheld = None;
        result
    }

    /// Returns the value of a variable as it is inserted. An earlier line of an env file is no variable of the environment.
    fn inserted(&self, name: &str, value: &str) -> String {
        match self.withheld {
            Some(withheld) if self.variables.contains_key(name) => withheld.variable(name, value),
            Some(withheld) => withheld.if_named_secret(name, value),
            None => value.to_owned(),
        }
    }

    pub fn get(&self, name: &str) -> Option<&String> {
        self.variables.get(name).or(self.earlier.get(name))
    }

    /// Interpolates every string in a value, but no key.
    pub fn value(&mut self, value: &mut Value) -> Result<()> {
        match untagged(value) {
            Value::String(text) => self.text(text).map(|new| *text = new),
            Value::Sequence(all) => all.iter_mut().try_for_each(|item| self.value(item)),
            Value::Mapping(all) => all.values_mut().try_for_each(|item| self.value(item)),
            _ => Ok(()),
        }
    }

    fn text(&mut self, mut text: &str) -> Result<String> {
        let mut output = String::new();
        while let Some((before, rest)) = text.split_once('$') {
            output += before;
            let expression;
            if let Some(rest) = rest.strip_prefix('{') {
                (expression, text) = split_at_closing_brace(rest)?;
            } else if rest.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') {
                (expression, text) = split_after_name(rest);
            } else {
                output.push('$');
                text = rest.strip_prefix('$').unwrap_or(rest);
                continue;
            }
            output += &self.expression(expression)?;
        }
        Ok(output + text)
    }

    /// Evaluates `NAME`, `NAME:-default`, `NAME:+replacement` or `NAME:?error`. Without the colon, an empty value counts as set.
    fn expression(&mut self, expression: &str) -> Result<String> {
        let invalid = || {
            format!(
                "`${{{}}}` is not a valid interpolation",
                abbreviate(expression, 60)
            )
        };
        let (name, rest) = split_after_name(expression);
        if name.is_empty() || rest == ":" {
            return Err(invalid());
        }
        let value = self
            .get(name)
            .filter(|value| !value.is_empty() || !rest.starts_with(':'));
        let rest = rest.strip_prefix(':').unwrap_or(rest);
        let (operator, argument) = rest.split_at(rest.chars().next().map_or(0, char::len_utf8));
        match (operator, value) {
            ("-", None) => self.text(argument).map(|default| match self.withheld {
                Some(withheld) => withheld.if_named_secret(name, &default),
                None => default,
            }),
            ("+", Some(_)) => self.text(argument),
            ("+", None) => Ok(String::new()),
            ("" | "-" | "?", Some(value)) => self
                .budget
                .spend(value.len())
                .map(|()| self.inserted(name, value)),
            ("", None) => {
                self.unset.insert(name.to_owned());
                Ok(String::new())
            }
            ("?", None) => Err(format!(
                "the variable {name} is required ({}): set it, or write it into .env",
                abbreviate(argument, 200)
            )),
            _ => Err(invalid()),
        }
    }

    /// Reads a file of `NAME=VALUE` lines. With `is_raw`, quotes and dollar signs have no meaning.
    pub fn env_file(&mut self, path: &Path, is_raw: bool) -> Result<Variables> {
        let in_file = |error: String| format!("{}: {error}", path.display());
        let text = self.budget.read(path).map_err(in_file)?;
        let mut rest = text.as_str();
        while !rest.is_empty() {
            rest = self
                .assignment(rest.trim_start(), is_raw)
                .map_err(in_file)?;
        }
        Ok(std::mem::take(&mut self.earlier))
    }

    /// Reads the first entry of an env file, which may span lines, and returns what follows it.
    fn assignment<'t>(&mut self, text: &'t str, is_raw: bool) -> Result<&'t str> {
        let (line, mut rest) = text.split_once('\n').unwrap_or((text, ""));
        if line.is_empty() || line.starts_with('#') {
            return Ok(rest);
        }
        let (name, written) = line.split_once(['=', ':']).unzip();
        let name = name.unwrap_or(line).trim_start_matches("export ").trim();
        let value = match written {
            None => self.get(name).map(|value| self.inserted(name, value)),
            Some(raw) if is_raw => Some(raw.trim_end_matches('\r').to_owned()),
            Some(quoted) if quoted.trim_start().starts_with(['"', '\'']) => {
                let from_quote = &text[line.len() - quoted.trim_start().len()..];
                let (value, after) = unquote(from_quote).ok_or_else(|| {
                    format!("{}: a quotation mark is not closed", abbreviate(name, 60))
                })?;
                rest = after.split_once('\n').map_or("", |(_, rest)| rest);
                Some(self.text(&value)?)
            }
            Some(plain) => Some(self.text(plain.split(" #").next().unwrap_or(plain).trim())?),
        };
        if let Some(value) = value {
            self.budget.spend(2 * size_of::<Value>() + value.len())?;
            self.earlier.insert(name.to_owned(), value);
        }
        Ok(rest)
    }
}

fn split_after_name(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    text.split_at(end.unwrap_or(text.len()))
}

/// Splits what follows `${` into the expression and the rest.
fn split_at_closing_brace(text: &str) -> Result<(&str, &str)> {
    let mut depth = 1;
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'{' if depth == MAX_DEPTH => {
                return Err(format!(
                    "`${{...}}` is nested more than {MAX_DEPTH} levels deep"
                ));
            }
            b'{' => depth += 1,
            b'}' if depth == 1 => return Ok((&text[..at], &text[at + 1..])),
            b'}' => depth -= 1,
            _ => {}
        }
    }
    Err(format!("`${{{}` is not closed", abbreviate(text, 60)))
}

/// Returns the quoted value at the start of `text`, with literal dollar signs doubled, and what follows it.
fn unquote(text: &str) -> Option<(String, &str)> {
    let mut characters = text.chars();
    let quote = characters.next()?;
    let mut value = String::new();
    loop {
        match characters.next()? {
            c if c == quote => return Some((value, characters.as_str())),
            '$' if quote == '\'' => value += "$$",
            '\\' => match (characters.next()?, quote) {
                (c, _) if c == quote => value.push(c),
                ('n', '"') => value.push('\n'),
                ('r', '"') => value.push('\r'),
                ('t', '"') => value.push('\t'),
                ('\\', '"') => value.push('\\'),
                ('$', '"') => value += "$$",
                ('$', _) => value += "\\$$",
                (c, _) => value.extend(['\\', c]),
            },
            c => value.push(c),
        }
    }
}
