/** The rows of the health code table about the archive. */

const common = {
  check: '`holdfast archive status` shows the cause.',
  undo: 'Nothing to undo.',
  page: 'archive.md#when-an-alert-arrives',
} as const
const ofPoints = { ...common, verify: '`holdfast archive run --wait` makes a complete point.' } as const
const ofRehearsals = {
  ...common,
  check:
    '`holdfast archive status` shows the cause for an archive. For an export, the message names it, and the runbook is `holdfast help rescue`.',
  verify: '`holdfast archive rehearse --wait` passes. For an export, `holdfast rehearse` passes.',
} as const
const notice = 'This is a notice: it does not change the verdict.'

export const archiveCodes = {
  ARCHIVE_LATE: {
    ...ofPoints,
    meaning:
      'An archive has had no new point for two intervals, or for the time of `--away`. The loss of the cluster would lose all later changes.',
    act: 'If its disk is away, mount it. If a point is in progress, raise the limit with `holdfast archive set --rate SIZE`. If no archiver runs, read `logs/archiver.log` on a machine with a meta node. With separate nodes, start an archiver.',
  },
  ARCHIVE_FAILING: {
    ...ofPoints,
    meaning:
      'Making a point, listing, pruning, scrubbing or refilling has failed three times in a row, or no archiver sees the directory. The archiver keeps trying.',
    act: 'Make the store reachable, mount its directory, or give it more space. If it refuses the key, run `holdfast archive set --new-key`. If an unfinished point has filled the store, leave buckets out and run `holdfast archive prune --unfinished`. Do not delete files of the archive by hand: new points need old files. If a restored cluster has taken the archive over, stop the one of the two that you do not keep.',
  },
  ARCHIVE_POINTS_LOST: {
    ...common,
    meaning: 'Points were deleted or destroyed at the store. That can be the first step of an attack.',
    check: '`holdfast archive ls` shows what is left. Read the expiry rules and the access log of the store.',
    act: 'Remove the rule, or replace the key of the store and the admin keys. Then run `holdfast archive run --wait`.',
    verify: 'The code clears after a day.',
  },
  ARCHIVE_DAMAGED: {
    ...common,
    meaning: `Files of an archive are damaged or missing. The next point replaces them, but earlier points may lack data. ${notice}`,
    check: '`holdfast archive ls` marks the damaged points. Check the disks and the expiry rules of the store.',
    act: 'Run `holdfast archive run --wait`. If more files are damaged, add a second archive at another store.',
    verify:
      'The notice clears a day after the last finding, once the damaged points have expired or their files are back.',
  },
  ARCHIVE_WEAKENED: {
    ...common,
    meaning: `A change in the last hour makes an archive protect less. ${notice}`,
    check: '`holdfast archive status` shows the settings, and the audit log names the user.',
    act: 'If your team did not change them, replace the admin keys, and set them back with `holdfast archive set`.',
    verify: 'The notice clears after an hour.',
  },
  ARCHIVE_PARTIAL: {
    ...ofPoints,
    meaning: 'The newest point lacks chunks that the cluster could not read. Its other objects can be restored.',
    check: '`holdfast archive status` names the incomplete objects, and `holdfast fsck` shows why.',
    act: 'Bring back the machines or disks that are down. If the chunks are unrecoverable, upload those objects again and remove their damaged versions.',
  },
  ARCHIVE_KEY_NOT_EXPORTED: {
    ...common,
    meaning:
      'The master key was rotated and not exported. After the loss of the cluster, no newer point could be opened.',
    check: '`holdfast master-key status` shows the current key.',
    act: 'On a machine with a meta node, run `holdfast master-key export --dir DIR FILE`. Keep the file outside the cluster and the store. If your team did not rotate the key, keep the earlier export too, and replace the admin keys.',
    verify: 'The code clears.',
  },
  ARCHIVE_KEY_CHANGED: {
    ...common,
    meaning: `The master key was rotated. An earlier export opens only the earlier points. ${notice}`,
    check: '`holdfast archive ls --from URL --master-key-file FILE` shows which points your copy of the key opens.',
    act: 'Keep the new key outside the cluster, beside the earlier one. If your team did not rotate it, export it to a new file and replace the admin keys.',
    verify: 'The notice clears after a day.',
  },
  ARCHIVE_PAUSED: {
    ...ofPoints,
    meaning: `An operator or a restore has paused an archive. It gets no points and refills no chunks. ${notice}`,
    check: '`holdfast archive status` shows the age of its newest point.',
    act: 'Run `holdfast archive resume`, unless this cluster is a test copy of another one.',
    undo: '`holdfast archive pause`.',
  },
  ARCHIVE_REMOVED: {
    ...common,
    meaning: `An archive was removed in the last hour. Its points are still in the store. ${notice}`,
    check: 'The audit log names the user.',
    act: 'If your team did not remove it, replace the admin keys and the key of the store. `holdfast archive add --to URL` with the same address continues it.',
    verify: 'The notice clears.',
  },
  ARCHIVE_MISSING: {
    ...ofPoints,
    meaning: `The cluster has data, but no archive and no replication rule. Or it only reads the archive of another one, as after a restore. ${notice}`,
    check: '`holdfast archive status` lists the archives.',
    act: 'Run `holdfast archive add --to DIR` with an empty directory on a USB disk or a NAS, or with a new bucket or prefix. After a restore, run `holdfast takeover --yes` instead if this cluster replaces the original. Keep the files of an old archive until the new one has passed a rehearsal.',
  },
  ARCHIVE_NOT_SEPARATE: {
    ...common,
    page: 'archive-directory.md#the-same-drive',
    meaning: `Every archive is on a drive that also holds data of the cluster, or in memory. One failure would take both. ${notice}`,
    check: '`holdfast archive status` names the directory of the cluster on that drive, and `lsblk` shows the layers.',
    act: 'Run `holdfast archive add --name NAME --to URL` with an empty directory on a USB disk or a NAS, or with a bucket. Keep the old archive until the new one has passed a rehearsal.',
    verify: 'The notice clears, and `holdfast status` counts the new archive once it has a point.',
  },
  ARCHIVE_SCRUB_LATE: {
    ...common,
    page: 'archive-rehearsal.md#a-directory-is-read-whole',
    meaning: `An archive in a directory was not read whole within a month, plus the time of \`--away\`. Damage in its unread files is not known. ${notice}`,
    check: '`holdfast archive status` shows how far the pass is, and why it fails.',
    act: 'Keep the disk mounted until `holdfast archive status` says that it can be unmounted. If it is always mounted, check its speed and that of its link.',
    verify: 'The notice clears when the pass has ended.',
  },
  ARCHIVE_NEEDED: {
    ...common,
    page: 'archive-directory.md#disks-in-rotation',
    meaning: 'Chunks are lost or await a refill, and the directory of an archive that may have them is not mounted.',
    act: 'Mount its disk or share at the named path, on a machine with a meta node. The refill starts by itself. Do not remove the archive or the objects.',
    verify: 'The code clears, and `holdfast archive status` shows the refill.',
  },
  REHEARSAL_FAILED: {
    ...ofRehearsals,
    meaning:
      "The last trial restore from an archive, or trial export from a machine's own disks, failed. A real one may fail too.",
    act: 'After a failed export, the machine takes a new backup and tries again. If that fails too, check its disks with `holdfast disk ls` and `holdfast fsck --deep`. If files of an archive are damaged or missing, `holdfast archive run --wait` sends their content again. Check the disks and the expiry rules of the store. If it happens again, add a second archive at another store.',
  },
  REHEARSAL_SKIPPED: {
    ...ofRehearsals,
    meaning: 'The last trial restore from an archive, or trial export, could not start, usually for lack of space.',
    act: 'Remove the cause that the message names.',
  },
  REHEARSAL_OVERDUE: {
    ...ofRehearsals,
    meaning:
      'An archive has passed no trial restore for nine days, or none within two days of its first point. Or no machine has passed a trial export for nine days, or within the first three.',
    act: 'Start one with `holdfast archive rehearse`. If it does not end, read `logs/archiver.log` on the machines with a meta node. For an export, run `holdfast rehearse`.',
  },
} as const
