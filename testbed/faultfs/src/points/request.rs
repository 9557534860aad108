//! The names of the points at requests to a bucket, such as `before PUT-if-absent log/*.json`. No disk passes them.

use super::{ANY_PATH, OperationKind, Point, Side, mask::mask};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RequestKind {
    Get,
    Head,
    List,
    Put,
    PutIfAbsent,
    PutIfMatch,
    Copy,
    Delete,
    DeleteBatch,
    CreateUpload,
    UploadPart,
    CompleteUpload,
    AbortUpload,
}

impl RequestKind {
    /// In the order of the variants.
    pub(super) const NAMES: [(Self, &str); 13] = [
        (Self::Get, "GET"),
        (Self::Head, "HEAD"),
        (Self::List, "LIST"),
        (Self::Put, "PUT"),
        (Self::PutIfAbsent, "PUT-if-absent"),
        (Self::PutIfMatch, "PUT-if-match"),
        (Self::Copy, "COPY"),
        (Self::Delete, "DELETE"),
        (Self::DeleteBatch, "DELETE-batch"),
        (Self::CreateUpload, "UPLOAD-create"),
        (Self::UploadPart, "UPLOAD-part"),
        (Self::CompleteUpload, "UPLOAD-complete"),
        (Self::AbortUpload, "UPLOAD-abort"),
    ];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize].1
    }

    /// Returns whether it changes nothing. Such a request only has a point after it, where its response is on the way.
    pub fn is_read(self) -> bool {
        matches!(self, Self::Get | Self::Head | Self::List)
    }
}

impl Point {
    /// Returns the point after a request. A directory such as `0/` or `0009/` is not masked, since it names a level of compaction.
    pub fn at_request(kind: RequestKind, key: &str) -> Self {
        let is_level =
            |name: &str| name.len() <= 4 && name.parse::<u8>().is_ok_and(|level| level < 10);
        let masked = |part: &str| {
            if part.strip_suffix('/').is_some_and(is_level) {
                part.to_owned()
            } else {
                mask(part)
            }
        };
        let masked_paths = match key {
            "" => ".".to_owned(),
            ANY_PATH => key.to_owned(),
            _ => key.split_inclusive('/').map(masked).collect(),
        };
        Self {
            masked_paths,
            kind: OperationKind::Request(kind),
            side: Side::After,
        }
    }

    pub fn request(&self) -> Option<RequestKind> {
        match self.kind {
            OperationKind::Request(kind) => Some(kind),
            _ => None,
        }
    }

    pub fn is_after_write_request(&self) -> bool {
        !self.is_before() && self.request().is_some_and(|kind| !kind.is_read())
    }

    pub fn is_at_file(&self) -> bool {
        self.function().is_none() && self.request().is_none()
    }

    /// Returns whether arming this point arms the other.
    pub fn covers(&self, other: &Self) -> bool {
        self == other || self.has_any_path() && (self.kind, self.side) == (other.kind, other.side)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_masked_except_for_its_level_and_the_name_is_parsed_again() {
        for (kind, name) in RequestKind::NAMES {
            for (key, masked) in [
                ("db/0009/01-1f.ltx", "db/0009/*.ltx"),
                ("2026/00000001/7", "*/*/*"),
                ("", "."),
                ("/log", "/log"),
            ] {
                let point = Point::at_request(kind, key);
                assert_eq!(point.to_string(), format!("after {name} {masked}"));
                assert_eq!(point.to_string().parse::<Point>().unwrap(), point);
            }
        }
        assert!(
            "before GET log"
                .parse::<Point>()
                .unwrap_err()
                .to_string()
                .contains("`after`")
        );
    }
}
