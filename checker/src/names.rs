//! Enums whose variants have names in files and on the command line.

/// Declares an enum from a table of variants, each with its name and optional aliases. Generates `ALL`, `name`,
/// `Display`, and a `FromStr` whose error lists the valid names.
macro_rules! named {
    (
        $(#[$attribute:meta])*
        pub enum $Type:ident {
            $($(#[$doc:meta])* $Variant:ident = $name:literal $(| $other:literal)*,)+
        }

        pub struct $Unknown:ident($problem:literal);
    ) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum $Type {
            $($(#[$doc])* $Variant,)+
        }

        #[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
        #[error("{} {name:?}; known: {known}", $problem)]
        pub struct $Unknown {
            pub name: String,
            pub known: String,
        }

        impl $Type {
            pub const ALL: [$Type; [$($name),+].len()] = [$($Type::$Variant),+];

            pub fn name(self) -> &'static str {
                match self {
                    $($Type::$Variant => $name,)+
                }
            }
        }

        impl std::fmt::Display for $Type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.name())
            }
        }

        impl std::str::FromStr for $Type {
            type Err = $Unknown;

            fn from_str(text: &str) -> Result<Self, $Unknown> {
                match text {
                    $($name $(| $other)* => Ok($Type::$Variant),)+
                    _ => Err($Unknown {
                        name: text.to_owned(),
                        known: $Type::ALL.map($Type::name).join(", "),
                    }),
                }
            }
        }
    };
}

pub(crate) use named;
