//! Lets plain `cargo build` link the extension module on macOS, as maturin does.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // The interpreter provides Python's symbols when it loads the module.
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|target_os| target_os == "macos") {
        println!("cargo::rustc-cdylib-link-arg=-Wl,-undefined,dynamic_lookup");
    }
}
