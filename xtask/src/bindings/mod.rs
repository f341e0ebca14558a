//! Generates a method for each step of the registry: for the Rust API, and for the clients in Python and Go.

mod go;
mod method;
mod python;
mod rust;
mod topics;

/// Returns the generated files, each with its path in the repository.
pub(crate) fn step_bindings() -> [(&'static str, String); 3] {
    let methods = method::all();
    [
        (
            "crates/drill/src/embedded/generated.rs",
            rust::file(&methods),
        ),
        (
            "clients/python/lifeboat_nats/_steps.py",
            python::file(&methods),
        ),
        ("clients/go/steps.go", go::file(&methods)),
    ]
}
