//! Stores backups on a node, and copies them between nodes.

use crate::backups::Backup;
use crate::described::NodeContext;
use crate::{Error, Result};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Maximum number of bytes that can be written to a remote machine at a time.
const CHUNK_BYTES: u64 = testbed::remote::protocol::MAX_READ_BYTES;
/// Timeout for joining the chunks of an uploaded file.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(3_600);

fn root(node: &NodeContext) -> PathBuf {
    node.node().dir().join("backups")
}

pub fn directory(node: &NodeContext, number: u32) -> PathBuf {
    root(node).join(number.to_string())
}

/// Creates the empty directory of a backup.
pub async fn create(node: &NodeContext, number: u32) -> Result<PathBuf> {
    recreate(node, directory(node, number)).await
}

async fn recreate(node: &NodeContext, directory: PathBuf) -> Result<PathBuf> {
    node.node().remove_dir(&directory).await?;
    node.node().create_dir(&directory).await?;
    Ok(directory)
}

/// Deletes the backups up to number `last`, except those in `retained`.
pub async fn remove_except(node: &NodeContext, last: u32, retained: &[u32]) -> Result<()> {
    if retained.is_empty() {
        return Ok(node.node().remove_dir(&root(node)).await?);
    }
    for number in (1..=last).filter(|number| !retained.contains(number)) {
        node.node().remove_dir(&directory(node, number)).await?;
    }
    Ok(())
}

/// Makes a backup survive a reset of its machine, and returns its size.
pub async fn keep(node: &NodeContext, directory: &Path) -> Result<u64> {
    if node.deployment.installation.is_remote {
        shell(
            node,
            "backup",
            r#"sync -f "$1""#,
            &[directory],
            Duration::from_secs(60),
        )
        .await?;
    }
    Ok(node.node().bytes(directory).await?)
}

/// Copies a backup over its bases into a new directory of `to`, and returns that directory.
pub async fn copy(
    from: &NodeContext,
    to: &NodeContext,
    backup: &Backup,
    timeout: Duration,
) -> Result<PathBuf> {
    let copy = recreate(to, root(to).join("restore")).await?;
    for number in backup.bases.iter().chain([&backup.number]) {
        let source = directory(from, *number);
        if to.deployment.installation.is_remote && from.node().id() != to.node().id() {
            transfer((from, &source), (to, &copy), timeout).await?;
        } else {
            shell(
                to,
                "backup",
                r#"cp -Rpf "$1/." "$2""#,
                &[&source, &copy],
                timeout,
            )
            .await?;
        }
    }
    Ok(copy)
}

/// Copies a file of the controller to a path on a node, and returns its size.
pub async fn upload(file: &Path, to: &NodeContext, copy: &Path) -> Result<u64> {
    let failed = |error| Error::Failed(format!("copy {}: {error}", file.display()));
    let mut source = File::open(file).map_err(failed)?;
    if !to.deployment.installation.is_remote {
        // Unlike `fs::copy`, this makes a writable copy of a read-only file.
        return File::create(copy)
            .and_then(|mut copy| std::io::copy(&mut source, &mut copy))
            .map_err(failed);
    }
    let (chunks, mut bytes) = (recreate(to, root(to).join("chunks")).await?, 0);
    loop {
        let mut chunk = Vec::new();
        if (&mut source)
            .take(CHUNK_BYTES)
            .read_to_end(&mut chunk)
            .map_err(failed)?
            == 0
        {
            break;
        }
        to.node()
            .write(&chunks.join(format!("{bytes:020}")), &chunk)
            .await?;
        bytes += chunk.len() as u64;
    }
    let script = r#"for chunk in "$1"/*; do cat "$chunk" || exit; done > "$2" && rm -r "$1""#;
    shell(to, "backup", script, &[&chunks, copy], UPLOAD_TIMEOUT).await?;
    Ok(bytes)
}

/// Copies the contents of a directory to another machine, as a tar archive.
async fn transfer(
    (from, source): (&NodeContext, &Path),
    (to, copy): (&NodeContext, &Path),
    timeout: Duration,
) -> Result<()> {
    let name = format!("to-{}", to.node().id());
    let archive = recreate(from, root(from).join(&name)).await?.join("tar");
    let chunks = recreate(to, root(to).join("chunks")).await?;
    shell(
        from,
        &name,
        r#"tar -C "$1" -cf "$2" ."#,
        &[source, &archive],
        timeout,
    )
    .await?;
    for offset in (0..from.node().bytes(&archive).await?).step_by(CHUNK_BYTES as usize) {
        let chunk = from
            .node()
            .read(&archive, Some(offset), CHUNK_BYTES)
            .await?;
        to.node()
            .write(&chunks.join(format!("{offset:020}")), &chunk)
            .await?;
    }
    shell(
        to,
        "backup",
        r#"for chunk in "$1"/*; do cat "$chunk"; done | tar -C "$2" -xf -"#,
        &[&chunks, copy],
        timeout,
    )
    .await
}

async fn shell(
    node: &NodeContext,
    log: &str,
    script: &str,
    paths: &[&Path],
    timeout: Duration,
) -> Result<()> {
    let shell = ["/bin/sh", "-c", script, "sh"].map(str::to_owned);
    let argv = Vec::from_iter(
        shell
            .into_iter()
            .chain(paths.iter().map(|path| path.display().to_string())),
    );
    Ok(node
        .run_logged(&argv, script, &format!("{log}.txt"), timeout)
        .await?)
}
