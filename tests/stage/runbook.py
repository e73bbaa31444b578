"""The commands of docs/disaster-recovery.md, selected by their headings."""

from tests.stage.docs import block_under

PAGE = "docs/disaster-recovery.md"
SITES = {"SITE": "site-a", "SITE_B": "site-b"}
"""The runbook's variables for the lost site and the recovery site."""

INSTALL = block_under(PAGE, "1. Install the operator")
OPEN_CLUSTER_BANK = block_under(PAGE, "2. Open the bank")
RESTORE_CLUSTER = block_under(PAGE, "3. Restore the data")
OPEN_BANK = block_under(PAGE, "Open each bank read-only")
RESTORE_PVCS = block_under(PAGE, "Restore all PVCs")
CREATE_WRITABLE_BANKS = block_under(PAGE, "Create writable banks")
RESTORE_VOLUMES = block_under(PAGE, "Restore all volumes")
RESTORE_DELETED_NAMESPACE = block_under(PAGE, "Restore a deleted namespace")
