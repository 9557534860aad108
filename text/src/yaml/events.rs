//! Streams the events of libyaml, the parser behind `serde_yaml`.
//!
//! `serde_yaml` parses a whole document before it returns anything, which is too late for `limits`. Using the same parser
//! guarantees that both see the same structure.
#![allow(unsafe_code)]

use libyaml_rs as sys;
use std::ffi::CStr;
use std::marker::PhantomData;
use std::mem::MaybeUninit;

pub struct Event {
    pub kind: Kind,
    /// The anchor that the value defines, or that the alias refers to.
    pub anchor: Option<Vec<u8>>,
    /// Length of the value's own text and tag.
    pub bytes: usize,
    /// Line and column, counted from 1.
    pub position: (usize, usize),
    /// The byte offset at which the event's text ends.
    pub end: usize,
}

pub enum Kind {
    Scalar {
        text: String,
        is_plain: bool,
    },
    Alias,
    /// The start of a list.
    List,
    /// The start of a map.
    Map,
    /// The end of a list or a map.
    Close,
    /// The start or end of a document.
    Boundary,
}

/// An iterator that ends with the text, or at its first syntax error.
pub struct Events<'a> {
    /// Boxed because the parser points to itself.
    parser: *mut sys::yaml_parser_t,
    text: PhantomData<&'a str>,
}

impl<'a> Events<'a> {
    pub fn new(text: &'a str) -> Self {
        let parser = Box::into_raw(Box::<sys::yaml_parser_t>::new_uninit()).cast();
        // SAFETY: `parser` is a fresh allocation of the right type, which the first call initializes and which never moves.
        // The text outlives it, because `Self` borrows the text.
        unsafe {
            assert!(sys::yaml_parser_initialize(parser).ok);
            sys::yaml_parser_set_encoding(parser, sys::YAML_UTF8_ENCODING);
            sys::yaml_parser_set_input_string(parser, text.as_ptr(), text.len() as u64);
        }
        Self {
            parser,
            text: PhantomData,
        }
    }
}

impl Iterator for Events<'_> {
    type Item = Event;

    fn next(&mut self) -> Option<Event> {
        let mut raw = MaybeUninit::<sys::yaml_event_t>::uninit();
        // SAFETY: the parser is initialized. A successful call initializes the event, which is deleted exactly once, after its
        // content has been copied.
        unsafe {
            if !sys::yaml_parser_parse(self.parser, raw.as_mut_ptr()).ok {
                return None;
            }
            let event = copy(raw.assume_init_ref());
            sys::yaml_event_delete(raw.as_mut_ptr());
            event
        }
    }
}

impl Drop for Events<'_> {
    fn drop(&mut self) {
        // SAFETY: the parser was allocated and initialized in `new`, and is not used again.
        unsafe {
            sys::yaml_parser_delete(self.parser);
            drop(Box::<MaybeUninit<sys::yaml_parser_t>>::from_raw(
                self.parser.cast(),
            ));
        }
    }
}

/// # Safety
///
/// `raw` must come from the parser and not have been deleted.
unsafe fn copy(raw: &sys::yaml_event_t) -> Option<Event> {
    let null = std::ptr::null_mut();
    // SAFETY: `type_` selects the member of the union. Anchors and tags are null or NUL-terminated strings that the event owns.
    // The value of a scalar is an allocation of at least `length` bytes, even if it is empty.
    unsafe {
        let data = &raw.data;
        let (kind, anchor, tag, length) = match raw.type_ {
            sys::YAML_NO_EVENT | sys::YAML_STREAM_END_EVENT => return None,
            sys::YAML_SCALAR_EVENT => {
                let scalar = &data.scalar;
                let value = std::slice::from_raw_parts(scalar.value, scalar.length as usize);
                let kind = Kind::Scalar {
                    text: String::from_utf8_lossy(value).into_owned(),
                    is_plain: scalar.style == sys::YAML_PLAIN_SCALAR_STYLE,
                };
                (kind, scalar.anchor, scalar.tag, scalar.length)
            }
            sys::YAML_ALIAS_EVENT => (Kind::Alias, data.alias.anchor, null, 0),
            sys::YAML_SEQUENCE_START_EVENT => {
                let list = &data.sequence_start;
                (Kind::List, list.anchor, list.tag, 0)
            }
            sys::YAML_MAPPING_START_EVENT => {
                let map = &data.mapping_start;
                (Kind::Map, map.anchor, map.tag, 0)
            }
            sys::YAML_SEQUENCE_END_EVENT | sys::YAML_MAPPING_END_EVENT => {
                (Kind::Close, null, null, 0)
            }
            _ => (Kind::Boundary, null, null, 0),
        };
        let bytes =
            |text: *mut u8| (!text.is_null()).then(|| CStr::from_ptr(text.cast()).to_bytes());
        let start = &raw.start_mark;
        Some(Event {
            kind,
            anchor: bytes(anchor).map(<[u8]>::to_vec),
            bytes: length as usize + bytes(tag).map_or(0, <[u8]>::len),
            position: (start.line as usize + 1, start.column as usize + 1),
            end: raw.end_mark.index as usize,
        })
    }
}
