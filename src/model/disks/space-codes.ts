/** The health codes about space and the claims on it (../health-codes.ts). */

export const spaceCodes = {
  SPACE_LOW: {
    meaning:
      'Too few machines will soon have room for all replicas of new data: less than a tenth of their space is free, or it lasts less than 30 days. Deleted data that can be reclaimed counts as free.',
    check:
      '`holdfast disk ls` shows the space of each disk, and `holdfast usage` that of each bucket. Other programs may use the same filesystem.',
    act: 'Add a disk to each machine that the message names with `holdfast disk add MACHINE:PATH`, enlarge its filesystem, or add a machine. Or remove objects, old versions, or the files of other programs. Never remove a file inside a disk directory or a data directory.',
    verify: 'The finding clears. The `space` lines of `holdfast status --details` show how long the space lasts.',
    undo: 'Removed objects cannot be brought back.',
    page: 'space.md#warnings',
  },
  UNDO_INCOMPLETE: {
    meaning:
      'Some versions that undo keeps have no available replica. Kept data gives up its spare replicas when disks are full, so one disk can be enough for that. Live data is not affected.',
    check: '`holdfast status` names the disks that are down.',
    act: 'Nothing, unless you need those versions. Then bring the disks back, or use `holdfast archive get POINT BUCKET --into NEW`.',
    verify: 'The notice clears when the disks return, or when undo has forgotten those versions.',
    undo: 'Nothing was changed.',
    page: 'undo.md#how-far-it-reaches',
  },
  UNDO_SHORT: {
    meaning:
      'Undo has given up versions that were removed less than a day ago, or within a shorter period, because the disks or the metadata had no room. An earlier wrong delete can be repaired only from an archive. Live data is not affected. This is a notice: it does not change the verdict.',
    check: '`holdfast bucket undo` shows how far each bucket reaches, and how much it keeps.',
    act: 'Add the space that the message names. It is what undo has given up of the last day, so it can grow during the first day. Or turn undo off for a bucket of disposable data with `holdfast bucket undo BUCKET off`.',
    verify: 'The reach grows again. The notice clears when it is a day.',
    undo: 'Not possible: the versions are gone.',
    page: 'undo.md#how-far-it-reaches',
  },
  CONVERSION_BACKLOG: {
    meaning:
      'Objects wait for erasure coding, and take the space of three replicas meanwhile. On nearly full disks, that slows or stops the puts, and this is a warning after 30 s. Otherwise it is a notice after 6 hours.',
    check: 'The message gives the cause if conversion is blocked. `holdfast erasure status` shows the pending bytes.',
    act: 'Remove the cause, or add disks. Without a cause, conversion is running and only slower than the writers: wait, or give it more of the disks with `holdfast repair set --preset fast`.',
    verify: 'The finding clears when conversion has caught up.',
    undo: '`holdfast repair set --preset balanced`.',
    page: 'erasure.md#full-disks',
  },
  UPLOADS_ABANDONED: {
    meaning:
      'Multipart uploads have got no part for 7 days, so their clients have probably ended. Their parts take space, and no listing of objects shows them. Buckets from before cluster version 6 keep them until a rule aborts them. This is a notice: it does not change the verdict.',
    check:
      '`holdfast du BUCKET` shows the open uploads. Check that no application continues an upload after more than a week.',
    act: 'Run `holdfast bucket lifecycle BUCKET --abort-uploads 7`. It adds a rule that aborts each upload 7 days after its start.',
    verify: 'The notice clears within a minute.',
    undo: 'An aborted upload must be sent again.',
    page: 'buckets.md#unfinished-uploads',
  },
  META_FILLING_UP: {
    meaning:
      'The filesystem of a meta node has little space left, or its space lasts less than 30 days. With `holdfast server`, that is the filesystem of the data directory. When it is full, new objects are refused and the node can stop.',
    check: 'On that machine, `df` and `du` show what takes the space.',
    act: 'Enlarge the filesystem, or remove the files of other programs from it. Never remove a file of the meta node.',
    verify: 'The finding clears within a minute.',
    undo: 'Nothing to undo.',
    page: 'space.md#warnings',
  },
  JOURNAL_LAGGING: {
    meaning:
      'A meta member of `holdfast server` has not synced a change to its metadata journal within 10 s. A restore from its disks would lack the later changes, and the cluster keeps the data that was deleted since. This is a notice: it does not change the verdict.',
    check:
      'On that machine, the log events `metadata journal failed` and `metadata backup failed` give the cause. After a long stop, the notice lasts until a new backup is stored.',
    act: 'Free space on the disks of that machine, mount them, or add one.',
    verify: 'The notice clears.',
    undo: 'Nothing to undo.',
    page: 'backup.md#the-journal',
  },
  BACKUP_STALE: {
    meaning:
      'The loss of all meta nodes would lose more than it should. With `holdfast server`, fewer machines than there are meta nodes have stored a metadata backup in the last 3 hours. Any other cluster holds data and has had no backup for 26 hours. This is a notice: it does not change the verdict.',
    check:
      'The `backup` line of `holdfast status --details` shows the last backup. On a machine of `holdfast server`, the log event `metadata backup failed` gives the cause.',
    act: 'With `holdfast server`, start the machine, or repair or add a disk. Otherwise run `holdfast backup FILE`, and schedule it.',
    verify: 'The notice clears.',
    undo: 'Nothing to undo.',
    page: 'backup.md#stale-backups',
  },
  BACKUP_GIVEN_UP: {
    meaning:
      'The cluster needed space, and reclaimed data that was deleted or overwritten after the newest metadata backup. A restore of that backup would lose those objects and volumes. Live data is not affected. This is a notice: it does not change the verdict.',
    check: 'The `backup` line of `holdfast status --details` says when the data was given up.',
    act: 'Take a new backup with `holdfast backup FILE`. If the notice returns, back up more often or add disks.',
    verify: 'The notice clears.',
    undo: 'Not possible: the data is gone.',
    page: 'backup.md#what-a-backup-keeps',
  },
} as const
