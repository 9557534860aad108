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
{ apt-get update -q && apt-get install -q -y --no-install-recommends -- "$@"; } > "$log" 2>&1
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
        // The script prints nothing while it works.
        self.session.set_timeout(WORK_TIMEOUT.as_millis() as u32);
        let command = format!(
            "{} sh {}",
            self.script(SCRIPT),
            text::shell::command(packages.split_whitespace())
        );
        self.output(&format!("cannot install {packages}"), self.run(&command)?)
            .map(drop)
    }
}
