//! Declares an enum whose variants are topics, for the code that has to match on them.

/// Declares the kinds of findings. The topic of each has its name and its description.
#[doc(hidden)]
#[macro_export]
macro_rules! kinds {
    ($(#[$attribute:meta])* $name:ident { $($kind:ident = $topic:ident,)* }) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
        $(#[$attribute])*
        #[serde(rename_all = "kebab-case")]
        pub enum $name {
            $(#[doc = concat!("See [`", stringify!($topic), "`](lifeboat_model::internal::finding::topics::", stringify!($topic), ").")]
            $kind,)*
        }

        impl $name {
            /// The topics of all kinds.
            pub const TOPICS: &[lifeboat_model::internal::finding::Topic] = &[$(Self::$kind.topic()),*];

            /// Returns its topic.
            pub const fn topic(self) -> lifeboat_model::internal::finding::Topic {
                match self {
                    $(Self::$kind => lifeboat_model::internal::finding::topics::$topic,)*
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.topic().name())
            }
        }
    };
}
