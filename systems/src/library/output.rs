//! Separates the responses in a library's standard output from everything else, which goes to its log.
//!
//! Libraries print messages to the same stream. A message may be a JSON record with an `id` of its own, or lack its
//! newline, so that a response continues its line.

use crate::log_excerpt;
use serde::Deserialize;
use serde_json::Value as Json;
use std::io::Write;
use std::ops::Range;

const TYPES: [&str; 3] = ["ok", "fail", "info"];

/// The fields by which a response is recognized.
#[derive(Deserialize)]
struct Header {
    #[serde(default)]
    id: Json,
    #[serde(default, rename = "type")]
    kind: Json,
}

pub(super) struct Output<W> {
    log: W,
    /// The request whose response was last found among other text.
    last_embedded: Option<u64>,
    /// Whether the program has been seen to quote a response in a message before it sends it. Such a quotation
    /// acknowledges nothing, so only whole lines count from then on.
    quotes_responses: bool,
}

impl<W: Write> Output<W> {
    pub fn new(log: W) -> Self {
        Self {
            log,
            last_embedded: None,
            quotes_responses: false,
        }
    }

    /// Returns the responses to pending requests in a line, with their ids, and logs the rest.
    pub fn responses<'l>(
        &mut self,
        line: &'l [u8],
        is_pending: impl Fn(u64) -> bool,
    ) -> Vec<(u64, &'l [u8])> {
        let (mut responses, mut text, mut end) = (Vec::new(), Vec::new(), 0);
        for (range, header) in objects(line) {
            let Some(id) = header.id.as_u64() else {
                continue;
            };
            let object = &line[range.clone()];
            let is_whole_line = object == line.trim_ascii();
            let has_type = TYPES.iter().any(|kind| header.kind == *kind);
            if !is_pending(id) {
                if has_type && is_whole_line {
                    self.quotes_responses |= self.last_embedded == Some(id);
                    text.extend(b"ignoring a response with an unknown `id`: ");
                }
            } else if has_type && (is_whole_line || !self.quotes_responses) {
                if !is_whole_line {
                    self.last_embedded = Some(id);
                }
                responses.push((id, object));
                text.extend(&line[end..range.start]);
                end = range.end;
            } else if is_whole_line && !log_excerpt::is_record(&String::from_utf8_lossy(object)) {
                // The client reports a malformed response. It is also logged, in case it was not meant as one.
                responses.push((id, object));
            }
        }
        text.extend(&line[end..]);
        if responses.is_empty() || !text.trim_ascii().is_empty() {
            text.push(b'\n');
            // A log that cannot be written must not stop the responses.
            let _ = self.log.write_all(&text);
        }
        responses
    }
}

/// Returns the outermost JSON objects in a line.
fn objects(line: &[u8]) -> impl Iterator<Item = (Range<usize>, Header)> {
    let mut from = 0;
    std::iter::from_fn(move || {
        loop {
            let start = from + line[from..].iter().position(|byte| *byte == b'{')?;
            let mut values = serde_json::Deserializer::from_slice(&line[start..]).into_iter();
            if let Some(Ok(header)) = values.next() {
                from = start + values.byte_offset();
                return Some((start..from, header));
            }
            from = start + 1;
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const RESPONSE: &str = r#"{"id":7,"type":"ok","value":{"id":8}}"#;

    /// Returns the responses and the log that result from a line while request 7 is pending.
    fn split(line: &str) -> (Vec<String>, String) {
        let mut output = Output::new(Vec::new());
        let responses = output.responses(line.as_bytes(), |id| id == 7).into_iter();
        let responses = responses.map(|(_, response)| String::from_utf8_lossy(response).into());
        (responses.collect(), String::from_utf8(output.log).unwrap())
    }

    #[test]
    fn a_response_is_found_beside_text_that_lacks_its_newline() {
        for (before, after, log) in [
            ("", "\r", ""),
            ("loading... ", "", "loading... \n"),
            ("10%\r{20%\r", " done", "10%\r{20%\r done\n"),
            (r#"{"id":7,"msg":"up"}"#, "", "{\"id\":7,\"msg\":\"up\"}\n"),
        ] {
            let line = format!("{before}{RESPONSE}{after}");
            assert_eq!(split(&line), (vec![RESPONSE.into()], log.into()));
        }
    }

    #[test]
    fn a_message_is_logged_whatever_its_id() {
        for line in [
            r#"{"id":4711,"msg":"bad page"}"#,
            r#"{"id":7,"level":"error","msg":"bad page"}"#,
            r#"{"msg":"sending","response":{"id":7,"type":"ok"}}"#,
            r#"received {"id":7,"f":"list"}"#,
            "[7]",
            "",
        ] {
            assert_eq!(split(line), (vec![], format!("{line}\n")));
        }
        let (responses, log) = split(r#"{"id":9,"type":"info","text":"bad page"}"#);
        assert!(responses.is_empty() && log.contains("bad page"), "{log}");
    }

    #[test]
    fn a_malformed_response_reaches_the_client_and_the_log() {
        let line = r#"{"id":7,"type":"OK"}"#;
        assert_eq!(split(line), (vec![line.into()], format!("{line}\n")));
    }

    #[test]
    fn a_program_that_quotes_its_responses_is_not_taken_at_its_word() {
        let mut output = Output::new(Vec::new());
        let quotation = format!("about to send {RESPONSE}");
        output.responses(quotation.as_bytes(), |_| true);
        output.responses(RESPONSE.as_bytes(), |_| false);
        assert!(output.responses(quotation.as_bytes(), |_| true).is_empty());
        assert_eq!(output.responses(RESPONSE.as_bytes(), |_| true).len(), 1);
    }
}
