//! Installs a store's Debian packages on a virtual machine.

use super::WORK_TIMEOUT;
use super::session::Shell;
use crate::Result;

/// Installs its arguments. Their services would take the ports of the tests, so they neither start now nor at the next boot.
const SCRIPT: &str = r#"
units() { systemctl list-unit-files --state=enabled --no-legend 2> /dev/null | cut -d' ' -f1; }
before=$(units) log=$(mktemp) policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
    trap 'rm -f $policy' EXIT
    printf '#!/bin/sh\nexit 101\n' > $policy && chmod +x $policy
fi
export DEBIAN_FRONTEND=noninteractive
# Automatic updates hold apt's locks for a while after a boot. Only `install` can wait for its lock, so `update` is repeated.
deadline=$(($(date +%s) + 240))
until LC_ALL=C apt-get update -q > "$log" 2>&1; do
    grep -q 'Could not get lock' "$log" && [ "$(date +%s)" -lt $deadline ] || break
    sleep 2
done
apt-get install -q -y --no-install-recommends -o DPkg::Lock::Timeout=240 -- "$@" >> "$log" 2>&1
status=$?
[ $status = 0 ] || tail -n 5 "$log" >&2
rm -f "$log"
for unit in $(units); do
    echo "$before" | grep -qxF "$unit" || systemctl disable --quiet "$unit"
done
exit $status
"#;

impl Shell {
    /// Installs the packages in a list that is separated by spaces. Blocks.
    pub fn install(&self, packages: &str) -> Result<()> {
        let command = format!(
            "{} sh {}",
            self.script(SCRIPT),
            text::shell::command(packages.split_whitespace())
        );
        // The script prints nothing while it works.
        let outcome = self.run_slow(&command, WORK_TIMEOUT)?;
        self.output(&format!("cannot install {packages}"), outcome)
            .map(drop)
    }
}
