//! A macro for the enums of fault variants, with the names that plans and specs use.

/// Declares an enum of variants, with `ALL`, `name`, `Display` and serialization by name.
macro_rules! named {
    ($(#[$about:meta])* pub enum $variants:ident { $($(#[$doc:meta])* $variant:ident = $name:literal,)+ }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
        pub enum $variants {
            $($(#[$doc])* #[serde(rename = $name)] $variant),+
        }

        impl $variants {
            pub const ALL: [$variants; [$($name),+].len()] = [$($variants::$variant),+];

            pub fn name(self) -> &'static str {
                match self {
                    $($variants::$variant => $name),+
                }
            }
        }

        impl std::fmt::Display for $variants {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }
    };
}

pub(crate) use named;
