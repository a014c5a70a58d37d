//! Imitates the requests that the web page's scripts make in a logged-in browser whose time zone is UTC.

use e2e::web::{Connection, Endpoint, Request, Response};
use serde_json::Value;
use time::{Date, macros::format_description};

use super::cameras::{BUCKET, CAMERAS};

pub struct Page {
    address: String,
    cookie: String,
    connection: Connection,
}

impl Page {
    pub async fn log_in(endpoint: &Endpoint) -> Page {
        let login = endpoint.request("POST", "-/login").with_password(&endpoint.key);
        let response = login.send().await.expect("the node responds").expect("200");
        let cookie = response.header("set-cookie").and_then(|cookie| cookie.split(';').next());
        let cookie = cookie.expect("a login sets a cookie").to_owned();
        Page { address: endpoint.address.clone(), cookie, connection: Connection::default() }
    }

    /// Loads the start page, and returns the newest picture of each camera.
    pub async fn first_view(&mut self) -> Vec<Value> {
        self.call("-/state", &[]).await;
        let response = self.call("-/cameras", &[("ahead", "0")]).await;
        let newest: Vec<Value> = list(&response["cameras"]).iter().map(|it| it["newest"].clone()).collect();
        assert!(newest.len() == CAMERAS.len() && response["next"].is_null(), "{response}");
        newest
    }

    /// Loads the list of the first camera's days, and returns the newest day.
    pub async fn days(&mut self) -> Date {
        let response = self.call("-/days", &[("in", &folder()), ("ahead", "0")]).await;
        // For a folder with few pictures, the response lists files instead of days.
        let time = response["days"][0]["last"]["time"].as_str().or(response["files"][0]["time"].as_str());
        let day = time.and_then(|time| time.get(..10)).unwrap_or_else(|| panic!("no day in {response}"));
        Date::parse(day, format_description!("[year]-[month]-[day]")).expect("a time begins with its date")
    }

    /// Loads the first screens of one day of the first camera, and returns their pictures.
    pub async fn day_view(&mut self, day: Date) -> Vec<Value> {
        let [since, until] =
            [day, day.next_day().expect("time goes on")].map(|day| format!("{day}T00:00:00+00:00"));
        let response = self.call("-/day", &[("in", &folder()), ("since", &since), ("until", &until)]).await;
        assert!(!list(&response["entries"]).is_empty(), "{response}");
        list(&response["entries"]).to_vec()
    }

    /// Fetches the thumbnail of each file that `first_view` or `day_view` has returned.
    pub async fn thumbnails(&mut self, files: &[Value]) {
        for file in files {
            let key = file["key"].as_str().expect("a file has a key");
            self.get("-/thumbnail", &[("key", key), ("revision", &file["revision"].to_string())]).await;
        }
    }

    /// Fetches the first camera's `latest` picture.
    pub async fn latest(&mut self) {
        self.get(&format!("{}latest", folder()), &[]).await;
    }

    async fn call(&mut self, path: &str, query: &[(&str, &str)]) -> Value {
        serde_json::from_slice(&self.get(path, query).await.body).expect("a call returns JSON")
    }

    async fn get(&mut self, path: &str, query: &[(&str, &str)]) -> Response {
        let request = Request::new(&self.address, "GET", path).header("cookie", &self.cookie);
        let request = query.iter().fold(request, |request, (name, value)| request.query(name, value));
        self.connection.send(&request).await.unwrap_or_else(|error| panic!("{path}: {error}")).expect("200")
    }
}

/// Returns the key prefix of the first camera.
fn folder() -> String {
    format!("{BUCKET}/{}/", CAMERAS[0])
}

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("it is a list")
}
