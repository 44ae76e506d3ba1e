/** The rows of the health code table about meta members. */

export const memberCodes = {
  META_DOWN: {
    meaning:
      'A meta node does not respond. The cluster works normally while a majority is up. The message says how many more failures it tolerates.',
    check: 'Check whether its process is running, and read the end of its log. A drive that fails or is full stops it.',
    act: 'Restart it with the same flags and directory, or replace it.',
    verify: '`holdfast meta ls` shows all as reachable.',
    undo: 'Nothing to undo.',
    page: 'metadata.md#meta-nodes-down',
  },
  META_CANNOT_WRITE: {
    meaning:
      'A meta node cannot append to its log, because the drive of its data directory hangs, fails or is full. It counts as down, although it may answer.',
    check: 'On the machine named, check `dmesg`, and `df` for the directory given as `--data`.',
    act: 'Do not stop any other machine. Repair the drive or free space on it, and keep the data directory. The node counts again by itself, but needs a restart if its filesystem was mounted again. If the drive is lost, follow the page below.',
    verify: 'The code clears.',
    undo: 'Nothing to undo.',
    page: 'metadata.md#a-drive-that-hangs-or-fails',
  },
  META_ONE_COPY: {
    meaning:
      'One of the two full meta nodes in a cluster with a witness is down. The latest metadata exists on only one machine.',
    check: '`holdfast meta ls` shows which node is unreachable.',
    act: 'Bring it back before anything else. If it is permanently lost, replace it and keep the witness.',
    verify: 'The code clears.',
    undo: 'Nothing to undo.',
    page: 'processes.md#witness',
  },
  META_DIVERGED: {
    meaning:
      'The state of a meta node differs from the leader’s at the same log index. The cause is a hardware fault or a bug.',
    check: 'Run `holdfast meta ls`, and check the memory and disk of the named machine.',
    act: '`holdfast server` replaces that meta node by itself. Otherwise remove it, empty its directory and add it again. Keep a copy of the directory for a bug report.',
    verify: 'The code clears.',
    undo: 'Nothing to undo.',
    page: 'metadata.md#replacement',
  },
  META_LOW_SPACE: {
    meaning: 'The filesystem of a meta node is almost full. Operations that add metadata are rejected.',
    check: '`holdfast meta ls` shows which node is affected. Check what else uses its filesystem.',
    act: 'Free space on that filesystem. If another meta node has space, a leader hands over to it by itself.',
    verify: 'A put succeeds and the code clears.',
    undo: 'Nothing to undo.',
    page: 'disks.md#full-disks',
  },
  META_LEARNER: {
    meaning: 'A new meta node is catching up and does not vote yet.',
    check: '`holdfast meta ls` shows its progress.',
    act: 'Wait: it is promoted to a voter automatically.',
    verify: '`holdfast meta ls` shows it as a follower.',
    undo: '`holdfast meta remove ID`.',
    page: 'metadata.md#membership',
  },
  WITNESS_SHARES_HOST: {
    meaning:
      'A witness runs under the same kernel as a server. The loss of that host takes two of the three votes. This is a notice: it does not change the verdict.',
    check: 'The message names both machines. Virtual machines on one host are not detected.',
    act: 'Join a witness on a third machine. Then remove this one with `holdfast machine remove NAME`.',
    verify: 'The notice clears.',
    undo: 'Nothing to undo.',
    page: 'two-machines.md#setting-up',
  },
  WITNESS_SLOW: {
    meaning:
      'A round trip from the leader to the witness takes over 50 ms. While one server is down, each read and write waits for the witness. This is a notice: it does not change the verdict.',
    check: 'Run `ping` from both servers to the witness.',
    act: 'Join a witness that is nearer. Then remove this one with `holdfast machine remove NAME`.',
    verify: 'The notice clears.',
    undo: 'Nothing to undo.',
    page: 'two-machines.md#setting-up',
  },
  WITNESS_SPARE: {
    meaning:
      'A witness has joined, but does not vote. A cluster uses one witness, and only beside exactly two servers. This is a notice: it does not change the verdict.',
    check: '`holdfast machine ls` shows the servers and the witnesses.',
    act: 'Join a second server if there is only one. Otherwise keep the spare, or remove it with `holdfast machine remove NAME`.',
    verify: 'The notice clears.',
    undo: 'Nothing to undo.',
    page: 'two-machines.md#setting-up',
  },
} as const
