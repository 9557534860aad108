//! Maps an archive URL to a storage backend. Credentials and similar settings come from the environment, never from the
//! URL.

use super::remote::{Bucket, Remote};
use super::webhdfs::{Address, WebHdfs};
use super::{ArchiveError, Objects, Result};
use std::path::PathBuf;
use std::sync::Arc;

/// The location of an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// A local directory.
    Directory(PathBuf),
    S3(Bucket),
    WebHdfs(Address),
}

const URL_FORMS: &str = "a directory, file:///DIR, s3://BUCKET/DIR or webhdfs://HOST:PORT/DIR";

impl Location {
    /// Parses a URL and reads the related settings from `environment`. Missing settings fail here, before any request
    /// is sent.
    pub fn parse(url: &str, environment: &dyn Fn(&str) -> Option<String>) -> Result<Self> {
        let refused = |what: String| ArchiveError::Refused(format!("archive {url:?}: {what}"));
        let Some((scheme, rest)) = url.split_once("://") else {
            return match url {
                "" => Err(refused(format!("expected {URL_FORMS}"))),
                dir => Ok(Location::Directory(dir.into())),
            };
        };
        if rest.contains(['?', '#']) {
            return Err(refused("nothing may follow the path".into()));
        }
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let path = path.trim_matches('/').to_owned();
        if scheme != "file" && (authority.is_empty() || authority.contains('@')) {
            return Err(refused(format!(
                "expected {URL_FORMS}; user names and passwords come from the environment"
            )));
        }
        match scheme {
            "file" if authority.is_empty() && !path.is_empty() => {
                Ok(Location::Directory(format!("/{path}").into()))
            }
            "s3" => Bucket::from_environment(authority, &path, environment)
                .map(Location::S3)
                .map_err(refused),
            "webhdfs" | "swebhdfs" if !authority.split(',').any(str::is_empty) => {
                let http = if scheme == "webhdfs" { "http" } else { "https" };
                let mut bases = authority
                    .split(',')
                    .map(|node| format!("{http}://{node}/webhdfs/v1"));
                Ok(Location::WebHdfs(Address {
                    base: bases.next().unwrap_or_default(),
                    others: bases.collect(),
                    directory: path,
                    user: environment("HADOOP_USER_NAME").filter(|user| !user.is_empty()),
                }))
            }
            _ => Err(refused(format!("expected {URL_FORMS}"))),
        }
    }

    /// Opens the storage without sending a request. If `create_dir` is set, a missing local directory is created.
    pub fn open(&self, create_dir: bool) -> Result<Arc<dyn Objects>> {
        Ok(match self {
            Location::Directory(dir) => Arc::new(Remote::directory(dir, create_dir)?),
            Location::S3(bucket) => Arc::new(Remote::bucket(bucket)?),
            Location::WebHdfs(address) => Arc::new(WebHdfs::new(address.clone())?),
        })
    }
}

/// Opens the storage at a URL, using this process's environment.
pub fn open(url: &str, create_dir: bool) -> Result<Arc<dyn Objects>> {
    Location::parse(url, &|name| std::env::var(name).ok())?.open(create_dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(url: &str, environment: &[(&str, &str)]) -> std::result::Result<Location, String> {
        let value = |name: &str| {
            let mut known = environment.iter();
            known
                .find(|(known, _)| *known == name)
                .map(|(_, value)| (*value).to_owned())
        };
        Location::parse(url, &value).map_err(|error| error.to_string())
    }

    const KEYS: [(&str, &str); 2] = [
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
    ];

    #[test]
    fn a_url_names_a_directory_a_bucket_or_hdfs() {
        let directory = |path: &str| Ok(Location::Directory(path.into()));
        assert_eq!(parse("backup/a", &[]), directory("backup/a"));
        assert_eq!(parse("file:///var/backup", &[]), directory("/var/backup"));
        let Ok(Location::S3(bucket)) = parse("s3://cellar/strata/a/", &KEYS) else {
            panic!("no bucket");
        };
        assert_eq!((&*bucket.name, &*bucket.directory), ("cellar", "strata/a"));
        assert_eq!(
            parse(
                "webhdfs://namenode:9870,standby:9870/a/b",
                &[("HADOOP_USER_NAME", "strata")]
            ),
            Ok(Location::WebHdfs(Address {
                base: "http://namenode:9870/webhdfs/v1".into(),
                others: vec!["http://standby:9870/webhdfs/v1".into()],
                directory: "a/b".into(),
                user: Some("strata".into()),
            }))
        );
    }

    #[test]
    fn missing_credentials_and_invalid_urls_are_rejected_before_any_request() {
        for (url, environment, expected) in [
            ("s3://cellar/a", &[][..], "AWS_ACCESS_KEY_ID"),
            ("s3://cellar/a", &KEYS[..1], "AWS_SECRET_ACCESS_KEY"),
            ("s3:///a", &KEYS, "expected a directory"),
            ("s3://id:secret@cellar/a", &KEYS, "from the environment"),
            ("s3://cellar/a?b=c", &KEYS, "nothing may follow"),
            ("webhdfs://a:1,/a", &KEYS, "expected a directory"),
            ("ftp://host/a", &KEYS, "expected a directory"),
            ("", &KEYS, "expected a directory"),
            ("file://host/a", &KEYS, "expected a directory"),
        ] {
            let error = parse(url, environment).unwrap_err();
            assert!(error.contains(expected), "{url}: {error}");
            assert!(!error.contains("secret\""), "{error}");
        }
    }
}
