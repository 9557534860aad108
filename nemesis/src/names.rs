//! The names of the ways in which faults of one kind differ, as plans and specs have them.

/// Declares such an enum, with all its values, their names, and these as its text.
macro_rules! named {
    ($(#[$about:meta])* pub enum $ways:ident { $($(#[$doc:meta])* $way:ident = $name:literal,)+ }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
        pub enum $ways {
            $($(#[$doc])* #[serde(rename = $name)] $way),+
        }

        impl $ways {
            pub const ALL: [$ways; [$($name),+].len()] = [$($ways::$way),+];

            pub fn name(self) -> &'static str {
                match self {
                    $($ways::$way => $name),+
                }
            }
        }

        impl std::fmt::Display for $ways {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }
    };
}

pub(crate) use named;
