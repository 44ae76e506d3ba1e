/** The health codes about background work (../health-codes.ts). */

const check =
  '`holdfast tasks` shows the last success and the last error. With `holdfast server`, the logs of that machine are in the folder `logs` of its data directory.'
const restart =
  'run `holdfast machine maintain NAME`, which refuses if the cluster cannot spare the machine, restart its `holdfast server` or the process named, and run `holdfast machine activate NAME`. The only machine of a cluster needs just the restart.'
const rest = { verify: 'The finding clears within 3 minutes of the next success.', undo: 'Nothing to undo.' } as const

export const taskCodes = {
  TASK_FAILING: {
    meaning: 'A background task keeps failing, and no other finding explains why. Holdfast keeps retrying it.',
    check,
    act: `Remove the cause that the error names, such as a permission or a limit. If it names none, ${restart}`,
    ...rest,
    verify: `${rest.verify} That of "prove parity" stays for a day, or until the process restarts.`,
    page: 'tasks.md#a-task-needs-attention',
  },
  TASK_STALLED: {
    meaning: 'A background task has made no progress for at least 5 minutes, or has missed its schedule by that much.',
    check,
    act: `Look for a hung drive or mount in the kernel log of that machine. If there is none, ${restart}`,
    ...rest,
    page: 'tasks.md#a-task-needs-attention',
  },
  TASK_STOPPED: {
    meaning:
      'An assertion failed in a background task, which is a bug in Holdfast or bad memory. To protect the data, the process does not run the task again, or deletes nothing while it leads.',
    check,
    act: `Keep the logs of that machine for a bug report. Then ${restart}`,
    ...rest,
    page: 'tasks.md#broken-assertions',
  },
  REPAIR_STUCK: {
    meaning: 'Chunks have been under-replicated for 30 minutes in which repair has copied nothing.',
    check: '`holdfast repair status` shows what blocks the chunks, and the last errors of copies.',
    act: 'If no disk has room, free space or add a disk. If no machine can take a replica, bring one back or add one. If copies fail, check that the machines reach each other on their storage ports. Do not stop another machine meanwhile.',
    verify: '`holdfast repair status` shows a falling number of chunks.',
    undo: 'Nothing to undo.',
    page: 'repair.md',
  },
  ERASE_PENDING: {
    meaning:
      'After `holdfast erase`, the files of some disks may still hold the data. The stated time has not passed. This is a notice: it does not change the verdict.',
    check: 'The notice gives the time that is left.',
    act: 'Wait, and keep the disks running. Do not give a drive away meanwhile.',
    verify: 'The notice clears, and `ERASE_LATE` does not appear.',
    undo: 'Nothing to undo.',
    page: 'undo.md#when-the-disks-forget-it',
  },
  ERASE_LATE: {
    meaning: 'The time that `holdfast erase` stated has passed, and the files of a disk may still hold the data.',
    check: 'The finding names the disks and the obstacle. `holdfast tasks --problems` shows a wipe that fails.',
    act: 'Bring the disk back, or replace it and destroy its drive. Resolve held deletes, and end downloads of erased objects. The wipe then continues by itself.',
    verify: 'The code clears.',
    undo: 'Nothing to undo.',
    page: 'undo.md#when-the-disks-forget-it',
  },
  SCRUB_LATE: {
    meaning:
      'For 6 hours, the scrub of a disk has been more than a day behind its schedule, so corruption is found late. This is a notice: it does not change the verdict.',
    check: '`holdfast scrub status` shows the state and the rate of each disk.',
    act: 'If it is paused, run `holdfast scrub resume`. Otherwise the disk is too busy or too large for the rate limit: raise `HOLDFAST_SCRUB_RATE_MAX` for `holdfast server`, or `--scrub-rate-max` for a separate node.',
    verify: 'The notice clears.',
    undo: 'Lower the rate again.',
    page: 'disks.md#scrub',
  },
} as const
