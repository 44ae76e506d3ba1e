/** The rows of the health code table about alerts. */

export const alertCodes = {
  ALERTS_MISSING: {
    meaning:
      'No alert target receives messages, so a failure sends no message. After a restore on other machines, the targets are suspended, because the cluster may be a rehearsal. This is a notice: it does not change the verdict.',
    check: '`holdfast alert ls` lists the targets.',
    act: 'Add a mail address or a chat with `holdfast alert add NAME`. If a restored cluster replaces the original, run `holdfast takeover --yes`.',
    verify: 'The message of `holdfast alert test` arrives.',
    undo: '`holdfast alert rm NAME`.',
    page: 'alerts.md',
  },
  ALERT_FAILING: {
    meaning: 'An alert target did not accept its last message. The servers keep trying, and heartbeats stop meanwhile.',
    check: '`holdfast alert test` sends a message from each machine, and shows each error.',
    act: 'Repair the receiver or the route to it. For a new address or password, repeat `holdfast alert add NAME` with `--replace`.',
    verify: '`holdfast alert ls` shows the target as `ok`.',
    undo: 'Nothing to undo.',
    page: 'alerts.md#a-failing-target',
  },
  MASS_DELETE: {
    meaning:
      'Most of a bucket was deleted or overwritten within a short time, which is unusual for that bucket and access key. This is a notice: it does not change the verdict.',
    check: 'Ask the owner of the access key whether it was intended. If so, do nothing.',
    act: 'If it was a mistake, stop the client or rule first. Run the `revert` command of the message, which only prints a plan, and repeat it with `--yes`. That also takes back later changes by others. Act soon, because kept data gives way to new data. What undo has given up can come only from an archive. After replication, revert at the source.',
    verify:
      'The objects are back. The notice ends when a revert has restored all of them, or after a day, without another message.',
    undo: 'Revert again, to the time before the first revert.',
    page: 'alerts.md#a-mass-delete',
  },
  SERVER_FAILED: {
    meaning: '`holdfast server` refused to start, or stopped with an error. Only alerts report this code.',
    check: 'On that machine, read `journalctl -u holdfast-server`, or the log of the container.',
    act: 'Do what the error says. Do not empty the data directory or a disk.',
    verify: '`holdfast machine ls` shows the machine as up.',
    undo: 'Nothing to undo.',
    page: 'server.md',
  },
} as const
