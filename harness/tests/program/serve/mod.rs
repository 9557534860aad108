//! Tests of `shakedown serve`, through a browser and through raw HTTP requests.

mod browser;
mod chromium;
mod http;
pub mod site;
