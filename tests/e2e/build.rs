//! Tells the harness its profile. `debug_assertions` cannot, because every profile has them off.

fn main() {
    let profile = std::env::var("PROFILE").expect("cargo sets it");
    println!("cargo::rustc-env=BUILD_PROFILE={profile}");
    println!("cargo::rerun-if-changed=build.rs");
}
