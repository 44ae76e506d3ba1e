/**
 * The closed list of named findings about a cluster, as `status` shows them, with what a person needs to act on each.
 *
 * `holdfast doctor` and the page docs/operating/health-codes.md both come from this table, so that neither can drift. Commands
 * are between backquotes.
 */

export interface HealthAdvice {
  readonly meaning: string
  readonly check: string
  readonly act: string
  readonly verify: string
  readonly undo: string
  /** Page of docs/operating that tells more. */
  readonly page: string
}

export const healthCodes = {
  NO_QUORUM: {
    meaning:
      'No leader answered. `no quorum`: meta nodes answered and none of them leads, most often because fewer than a majority run; nothing is written and nothing new is read. `no answer`: the state of the cluster is not known; the meta nodes may be down or slow, or this machine may not reach them.',
    check:
      'Are the addresses in `--meta` right? Which meta nodes run? `/livez` on the port + 1000 of each, and the last lines of their logs.',
    act: 'Start those that are missing with the same flags and directories. Never start one with an empty directory. When a majority runs: do they reach each other, and do their disks still write?',
    verify: '`holdfast status` names a leader.',
    undo: 'Nothing to undo.',
    page: 'lose-meta.md',
  },
  META_OUTDATED: {
    meaning:
      'The meta nodes that answer here are those of before a recovery or a restore: the storage nodes follow the new ones and refuse these.',
    check:
      'Which addresses do you ask? The restored meta node is at the address that `holdfast restore` was given with `--listen`.',
    act: 'If these are the ones that you recovered or restored last, they may hold the only copy: stop one and run `holdfast meta recover` on its directory again, until the incarnation is above the number in the line, or restore once more with `--seen` and that number. Otherwise stop the meta nodes that say this, and leave their addresses out of `--meta`. To use their machines again when the cluster works without them: empty the directory, start the node, `holdfast meta add`.',
    verify: '`holdfast status`, asked at the restored meta node, shows the storage nodes as up.',
    undo: 'Nothing to undo: what these meta nodes hold is not touched.',
    page: 'backup-and-restore.md',
  },
  CHUNKS_LOST: {
    meaning:
      'Some chunks have no copy on any disk that is up. Their bytes are still on the disks that are away, unless the line says that no disk has a good copy.',
    check: '`holdfast node ls`: which nodes and disks are away? `holdfast fsck` names the objects.',
    act: 'Bring any node or disk back that held a copy; restart nodes with a failed disk or a damaged index; take removed ones back with `holdfast node activate ID`. Do not wipe or replace their disks. Where no disk has a good copy, put the objects again.',
    verify: '`holdfast status` counts 0 lost chunks.',
    undo: 'Nothing to undo.',
    page: 'lose-a-node.md',
  },
  CHUNKS_LAST_COPY: {
    meaning: 'Some chunks have one copy left. They are copied before everything else.',
    check: '`holdfast repair status`: are copies under way, or what do they wait for?',
    act: 'Do not stop or restart any node now. If nothing is copied, add a node or bring one back.',
    verify: '`holdfast status` counts 0 chunks at one copy.',
    undo: 'Nothing to undo.',
    page: 'repair.md',
  },
  CHUNKS_SINGLE_ZONE: {
    meaning:
      'All available replicas of some chunks are in one zone, usually because another zone is down. A failure of the remaining zone would lose those that were written meanwhile.',
    check: '`holdfast node ls`: which zone is down or full? `holdfast repair status`: is repair running?',
    act: 'Bring the other zone back, or make room in it. Repair then starts by itself. Do not stop or wipe nodes of the remaining zone until this code is gone.',
    verify: '`holdfast status` no longer reports chunks in one zone.',
    undo: 'Nothing to undo.',
    page: 'placement.md',
  },
  CHUNKS_DEGRADED: {
    meaning: 'Some chunks have fewer copies than wanted, and more than one.',
    check: '`holdfast repair status`: what waits for what, and until when?',
    act: 'Usually nothing: repair begins by itself when a node has been away for long enough. Where the line says that no node can take another copy: add a node, or bring one back.',
    verify: '`holdfast status` counts as many full chunks as there are.',
    undo: 'Nothing to undo.',
    page: 'repair.md',
  },
  PUTS_REFUSED: {
    meaning:
      'A new object would find too few places: too few nodes or zones that are up and have room. What is stored can be read.',
    check: '`holdfast node ls`: which nodes are away, draining, in maintenance, or full?',
    act: 'Bring nodes back or add some; where they are full, add disks or remove objects. Lower `--min-copies` or `--min-zones` of the meta nodes only if you want less safety.',
    verify: 'A put works, and the code is gone.',
    undo: 'Floors that were lowered: set them back on each meta node, and restart these one by one.',
    page: 'placement.md',
  },
  NODE_ADDRESS: {
    meaning:
      'A storage node runs, but the address that it advertises does not lead to it. Clients and repair use that address, so they cannot write to the node or read from it.',
    check:
      '`holdfast doctor` writes to every node from this machine. Compare `--advertise` and `--listen` of the nodes named, and check firewalls and port mappings.',
    act: 'Restart each of these nodes with an `--advertise` address of its own that clients, storage nodes and meta nodes can reach.',
    verify: 'The code is gone, and the write test of `holdfast doctor` passes.',
    undo: 'Nothing to undo: the data on the node is not touched.',
    page: 'addresses.md',
  },
  WRITE_TEST_FAILED: {
    meaning:
      '`holdfast doctor` could not write a test chunk to a storage node that is up, or could not read it back. Only `doctor` reports this code.',
    check: 'Can this machine reach the address named? Run `holdfast doctor` on another machine to compare.',
    act: 'Open the route or the firewall, or restart the node with an `--advertise` address that clients can reach. For a disk error, read the log of that node.',
    verify: 'The write test of `holdfast doctor` passes.',
    undo: 'Nothing to undo.',
    page: 'addresses.md',
  },
  FILESYSTEM_SHARED: {
    meaning:
      'Several disks are directories of one filesystem. Its space counts once, and its failure destroys every copy on it. This is a notice: it does not change the verdict, and it is expected with `holdfast up`.',
    check: '`holdfast node show ID` names the filesystem of each disk. Is a mount missing?',
    act: 'For data that matters, add disks on filesystems of their own, then drain and remove the nodes that share one.',
    verify: 'The notice is gone.',
    undo: '`holdfast node activate ID` ends a drain.',
    page: 'shared-filesystems.md',
  },
  REPLICAS_UNMET: {
    meaning:
      'Data was stored with more replicas than the cluster has storage nodes. A node holds at most one copy of a chunk, so repair cannot make the rest.',
    check: '`holdfast fsck` names the objects. `holdfast node ls` lists the nodes.',
    act: 'Add storage nodes, or put the objects again with a lower `--replicas`.',
    verify: 'The code is gone.',
    undo: 'Nothing to undo.',
    page: 'placement.md',
  },
  NODE_DOWN: {
    meaning: 'A storage node died, hangs, or cannot be reached. Clients go on without it.',
    check:
      'Does its process run, and what are the last lines of its log? `holdfast incident ls` says since when it is gone.',
    act: 'Start it again with the same flags. If its machine is gone for good: `holdfast node remove ID`.',
    verify: '`holdfast node ls` shows it as up, or no longer shows it.',
    undo: '`holdfast node activate ID` takes a removed node back.',
    page: 'lose-a-node.md',
  },
  NODE_SUSPECTED: {
    meaning: 'A storage node has been silent for a few seconds. It gets nothing new and is read last.',
    check: '`holdfast node show ID` gives the reason.',
    act: 'Wait: within seconds it is up again, or down.',
    verify: '`holdfast status` no longer shows the code.',
    undo: 'Nothing to undo.',
    page: 'lose-a-node.md',
  },
  NODE_SUSPECT: {
    meaning: 'The operator’s own health command speaks against a storage node. It gets nothing new and is read last.',
    check: 'The reason is in the line; it is what the command wrote last.',
    act: 'Mend what the command found, or take the node out: `holdfast node drain ID`.',
    verify: 'The code goes when the command says twice in a row that all is well.',
    undo: '`holdfast node activate ID` ends a drain.',
    page: 'lose-a-node.md',
  },
  NODE_MAINTENANCE: {
    meaning: 'A storage node is away and expected back: what it holds is not copied before its time is over.',
    check: '`holdfast node show ID` says until when.',
    act: 'Finish the work and start the node.',
    verify: '`holdfast node ls` shows it as up and active.',
    undo: '`holdfast node activate ID` ends the maintenance.',
    page: 'take-a-node-out.md',
  },
  DISK_FAILED: {
    meaning:
      'A disk refused a write or a sync, hangs, or does not open. Its copies count as lost and are made elsewhere.',
    check: 'The reason is in the line; on its machine look at `dmesg` and SMART.',
    act: 'Where the line says that a restart rebuilds its index: restart the node. Else replace it: wait until every chunk is full, stop the node, put an empty directory on the new device, start the node.',
    verify: '`holdfast node ls` shows the new disk, and the code is gone.',
    undo: 'Put the old disk back and start the node with it: what it holds is compared, not believed.',
    page: 'replace-a-disk.md',
  },
  DISK_READ_ONLY: {
    meaning: 'The filesystem of a disk refuses writes. What the disk holds is served.',
    check: 'On its machine: `dmesg`, and whether the filesystem is full or was remounted read-only.',
    act: 'Mend the filesystem, then restart the node. Until then leave it running.',
    verify: '`holdfast node ls` shows no note for the disk.',
    undo: 'Nothing to undo.',
    page: 'replace-a-disk.md',
  },
  DISK_SUSPECT: {
    meaning: 'A disk has read errors or is slow beside the others. It gets nothing new and is read last.',
    check: 'The reason is in the line; on its machine see what else uses the device.',
    act: 'Read errors: plan to replace the disk. Slowness that stays: the same, or take away what loads it.',
    verify: 'The code goes by itself after minutes without an error.',
    undo: 'Nothing to undo.',
    page: 'replace-a-disk.md',
  },
  CORRUPTION_FOUND: {
    meaning: 'A stored copy does not match its checksum. No reader got its bytes; it is replaced from a good copy.',
    check: '`holdfast scrub status` lists the findings: do they come from one disk?',
    act: 'One finding: nothing. Several on one disk: `holdfast scrub start --node ID`, then replace the disk.',
    verify: '`holdfast scrub status` shows no open finding.',
    undo: 'Nothing to undo.',
    page: 'corruption.md',
  },
  STORM_BRAKE: {
    meaning:
      'A whole zone or many nodes went at once, which is usually a switch or a power line: copies that can wait are held.',
    check: 'Are the nodes alive behind a network that is not?',
    act: 'Bring them back. If that will take long, and the others have room for everything: `holdfast repair resume`.',
    verify: '`holdfast repair status` shows no hold.',
    undo: '`holdfast repair pause` stops copies again.',
    page: 'repair.md',
  },
  REPAIR_PAUSED: {
    meaning: 'Somebody paused repair. Chunks at their last copy are copied all the same unless that was paused, too.',
    check: '`holdfast repair status` says until when.',
    act: '`holdfast repair resume` when the reason for the pause is gone, and before you take any chunk for lost: it may be mended from bad copies.',
    verify: '`holdfast repair status` shows no hold.',
    undo: '`holdfast repair pause --for 2h`.',
    page: 'repair.md',
  },
  DRAIN_STUCK: {
    meaning:
      'A node is drained, and no other node has room or a place for some of its chunks. They keep all their copies, but the drain does not end.',
    check: '`holdfast repair status` says what is parked and why; `holdfast node show ID` what the node still holds.',
    act: 'Add a node or a disk, or delete objects. The drain goes on by itself.',
    verify: '`holdfast node show ID` shows fewer chunks each time.',
    undo: '`holdfast node activate ID` ends the drain.',
    page: 'take-a-node-out.md',
  },
  META_DOWN: {
    meaning: 'A meta node does not answer. With a majority up everything works; the line says how many more may fail.',
    check: 'Does its process run, and what are the last lines of its log?',
    act: 'Start it again with the same flags and directory, or replace it.',
    verify: '`holdfast meta ls` shows all as reachable.',
    undo: 'Nothing to undo.',
    page: 'lose-meta.md',
  },
  META_ONE_COPY: {
    meaning: 'Of two meta nodes and a witness one full node is away: the newest metadata is on one machine only.',
    check: '`holdfast meta ls`: which one does not answer?',
    act: 'Bring it back before anything else. If it is gone for good, replace it; the witness stays.',
    verify: 'The code is gone.',
    undo: 'Nothing to undo.',
    page: 'add-a-witness.md',
  },
  META_DIVERGED: {
    meaning:
      'A meta node holds another state than the leader at the same point of the log. That is a fault of its machine or a bug.',
    check: '`holdfast meta ls`, and the memory and disk of the machine that is named.',
    act: 'Replace that meta node: remove it, empty its directory, add it again. Keep its directory for a report.',
    verify: 'The code is gone.',
    undo: 'Nothing to undo.',
    page: 'replace-a-meta-node.md',
  },
  META_LOW_SPACE: {
    meaning: 'The filesystem of a meta node is almost full: what makes the metadata grow is refused.',
    check: '`holdfast meta ls` says on which node; what else is on its filesystem?',
    act: 'Free space there. `holdfast meta transfer` helps at once when another node has room.',
    verify: 'A put works, and the code is gone.',
    undo: 'Nothing to undo.',
    page: 'full-disk.md',
  },
  META_LEARNER: {
    meaning: 'A new meta node is catching up and does not vote yet.',
    check: '`holdfast meta ls` shows how far it is.',
    act: 'Wait: it becomes a voter by itself.',
    verify: '`holdfast meta ls` shows it as a follower.',
    undo: '`holdfast meta remove ID`.',
    page: 'change-members.md',
  },
  DELETES_HELD: {
    meaning:
      'The metadata was recovered or restored, or a disk has a chunk id that it never gave out: it may be older than the disks, and nothing is deleted until somebody has looked.',
    check: '`holdfast deletes status`: how much is there that the metadata does not know?',
    act: 'Start every storage node, compare what you miss, then `holdfast deletes resume`.',
    verify: 'The code is gone.',
    undo: 'What was deleted then is gone.',
    page: 'recover-the-metadata.md',
  },
  VERSION_BEHIND: {
    meaning: 'Every node runs a newer program than the cluster uses: new abilities wait for you.',
    check: '`holdfast upgrade` lists what each node supports and changes nothing.',
    act: '`holdfast upgrade --yes`, once you are sure that you will not go back to the older program.',
    verify: 'The code is gone.',
    undo: 'There is no way back: older programs do not start any more.',
    page: 'upgrade-and-roll-back.md',
  },
} as const satisfies Readonly<Record<string, HealthAdvice>>

export type HealthCodeName = keyof typeof healthCodes

/** One finding, as `status` tells it. */
export interface HealthFinding {
  readonly code: HealthCodeName
  readonly severity: 'notice' | 'warning' | 'critical'
  readonly summary: string
}

/** Undefined for a code that a newer leader knows and this program does not. */
export function adviceOf(code: string): HealthAdvice | undefined {
  return Object.hasOwn(healthCodes, code) ? healthCodes[code as HealthCodeName] : undefined
}
