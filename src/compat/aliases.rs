//! Macros that keep the old names of types and functions. `#[deprecated]` has no effect on `pub use`.

/// Defines aliases of types in the module `current`.
macro_rules! types {
    ($($old:ident $(<$life:lifetime>)? => $new:ident;)*) => {$(
        #[doc(hidden)]
        #[deprecated = concat!("use `", stringify!($new), "`")]
        pub type $old $(<$life>)? = current::$new $(<$life>)?;
    )*};
}

/// Defines functions that call their replacement in the module `current`.
macro_rules! functions {
    ($($old:ident $(<$life:lifetime>)? => $new:ident($($name:ident: $argument:ty),*) -> $result:ty;)*) => {$(
        #[doc(hidden)]
        #[deprecated = concat!("use `", stringify!($new), "`")]
        pub fn $old $(<$life>)? ($($name: $argument),*) -> $result {
            current::$new($($name),*)
        }
    )*};
}
