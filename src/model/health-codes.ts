/**
 * The health codes that `status` reports, with operator advice. `holdfast doctor` and the page
 * docs/reference/health-codes.md are both generated from this table. Commands are in backquotes.
 */

import { securityCodes } from './access/security-codes.ts'
import { addressCodes } from './address/codes.ts'
import { alertCodes } from './alerts/codes.ts'
import { archiveCodes } from './archive/archive-codes.ts'
import { diskHealthCodes } from './disks/disk-codes.ts'
import { machineCodes } from './disks/machine-codes.ts'
import { spaceCodes } from './disks/space-codes.ts'
import { drillCodes } from './drills/drill-codes.ts'
import { memberCodes } from './members/member-codes.ts'
import { releaseCodes } from './releases/release-codes.ts'
import { taskCodes } from './tasks/task-codes.ts'
import { volumeCodes } from './tasks/volume-codes.ts'
import { endpointCodes } from './endpoint/codes.ts'
import { restoreCodes } from './history/codes.ts'

export interface HealthAdvice {
  readonly meaning: string
  readonly check: string
  readonly act: string
  readonly verify: string
  readonly undo: string
  /** Page of docs/operating, optionally with an anchor, that has the full procedure. */
  readonly page: string
}

export const healthCodes = {
  NO_QUORUM: {
    meaning:
      'No leader answered. `no quorum`: some meta nodes answered but none is the leader, usually because fewer than a majority are running. Writes and new reads fail. `no answer`: the cluster state is unknown. The meta nodes may be down, slow, or unreachable from this machine.',
    check:
      'Check the power and the network of each machine, and `systemctl status holdfast-server` there. With separate meta nodes, check the addresses in `--meta`, `/livez` (port + 1000) and the end of each log.',
    act: 'Start the missing machines or meta nodes with their original flags and directories. Never start one with an empty directory. If a majority is running, check that they can reach each other and that their disks accept writes.',
    verify: '`holdfast status --details` names a leader.',
    undo: 'Nothing to undo.',
    page: 'metadata.md#meta-nodes-down',
  },
  META_OUTDATED: {
    meaning:
      'The meta nodes that answered predate a recovery or restore. The storage nodes follow the new meta nodes and reject these.',
    check:
      'Check which addresses you are using. The restored meta node is at the `--listen` address that was given to `holdfast restore`.',
    act: 'With `holdfast server`, follow the output of each machine. The rest is for separate meta nodes. If these are the meta nodes that you recovered or restored last, they may hold the only copy of the metadata. Stop one and repeat `holdfast meta recover --data DIR --id ID` on its directory until the incarnation exceeds the number in the message, or restore again with `--seen` and that number. Otherwise stop these meta nodes and remove their addresses from `--meta`. To reuse such a machine once the cluster works without it, move its directory aside, start the node and run `holdfast meta add ID=HOST:PORT`.',
    verify: '`holdfast status --details` against the restored meta node shows the storage nodes as up.',
    undo: 'Nothing to undo: the data on these meta nodes is unchanged.',
    page: 'backup.md#outdated-meta-nodes',
  },
  CHUNKS_LOST: {
    meaning:
      'Some chunks have no replica on any available disk, and cannot be decoded from a stripe. Their data is still on the unavailable disks, unless the message says that no intact replica is left.',
    check: '`holdfast node ls` shows which nodes and disks are down. `holdfast fsck` lists the affected objects.',
    act: 'Bring back any node or disk that held a replica. Restart nodes with a failed disk or a damaged index. Reactivate removed nodes with `holdfast node activate ID`. Do not wipe or replace their disks. An archive refills the chunks that it holds by itself: at once if no intact replica is left, and after an hour if their nodes stay down. Keep the objects meanwhile. If no intact replica is left and no archive has the chunks, upload the objects again.',
    verify: '`holdfast status --details` shows 0 lost chunks.',
    undo: 'Nothing to undo.',
    page: 'nodes.md#node-down',
  },
  CHUNKS_RESTORING: {
    meaning:
      'The cluster was restored from an archive, and some chunks have not arrived yet. They are not lost. Their objects are listed, but a read fails with `UNAVAILABLE`.',
    check:
      '`holdfast status` shows the progress and the time left. If nothing moves, `holdfast archive status` gives the cause.',
    act: 'Wait. Keep the objects, the archive and its store. If the message says that the restore cannot finish, follow it.',
    verify: 'The code clears. Chunks that the archive could not supply then appear as `CHUNKS_LOST`.',
    undo: 'Nothing to undo.',
    page: 'repair.md#refill-from-an-archive',
  },
  CHUNKS_CHECKING: {
    meaning:
      'After a restart or an election, the leader has not checked all replicas yet. Those on running nodes can be read, and repair does not replace them. Other findings may be incomplete until the check ends.',
    check: 'The message names the nodes that the leader waits for. The time grows with the number of chunks.',
    act: 'Start the machines that are stopped, and wait. Do not stop another machine now. A restart of a node begins its check again.',
    verify: 'The code clears.',
    undo: 'Nothing to undo.',
    page: 'repair.md#after-a-restart',
  },
  CHUNKS_LAST_COPY: {
    meaning:
      'Some chunks have only one replica left, or some erasure-coded stripes have no spare member. One more failure may lose them, so they are repaired first.',
    check: '`holdfast repair status` shows whether repair is running, or what blocks it.',
    act: 'Do not stop or restart any node now. If repair makes no progress, add a node or bring one back.',
    verify: '`holdfast status` shows no chunk with a single replica.',
    undo: 'Nothing to undo.',
    page: 'repair.md',
  },
  CHUNKS_SINGLE_ZONE: {
    meaning:
      'All available replicas of some chunks are in one zone, usually because another zone is down. A failure of the remaining zone would lose those that were written meanwhile.',
    check: '`holdfast node ls`: which zone is down or full? `holdfast repair status`: is repair running?',
    act: 'Bring the other zone back, or free space in it. Repair then starts automatically. Do not stop or wipe nodes of the remaining zone until this code clears.',
    verify: '`holdfast status` no longer reports chunks in one zone.',
    undo: 'Nothing to undo.',
    page: 'nodes.md#placement',
  },
  CHUNKS_SINGLE_MACHINE: {
    meaning:
      'One machine has all available replicas of some chunks, or more members of a stripe than the stripe can lose. Another machine is down, or the data was written before the cluster knew or had its machines.',
    check:
      '`holdfast node ls`: which machine is down or full? `holdfast repair status`: is repair running? For stripes, also `holdfast erasure status`.',
    act: 'Wait for repair, which moves this data first. If it has no target, bring the other machines back or free space on them. Do not stop or wipe a machine until this code clears.',
    verify: '`holdfast status` no longer reports chunks that depend on one machine.',
    undo: 'Nothing to undo.',
    page: 'repair.md#spreading-data',
  },
  CHUNKS_POORLY_SPREAD: {
    meaning:
      'Some replicas or stripe members share a node, machine or zone although the cluster has a better place. This is normal for a while after a machine or zone joins or returns.',
    check: '`holdfast repair status`: is the number of misplaced chunks falling?',
    act: 'Wait for repair. If the chunks are blocked, add disks to the machine or zone that is full.',
    verify: '`holdfast status` no longer reports poorly spread chunks.',
    undo: 'Nothing to undo.',
    page: 'repair.md#spreading-data',
  },
  SPREAD_UNCHECKED: {
    meaning:
      'The meta leader is new, or the machines or zones have changed. The leader has not checked the placement of every chunk yet.',
    check: 'Run `holdfast status` again. The check reads only metadata.',
    act: 'Wait before you stop a machine.',
    verify: 'The code clears.',
    undo: 'Nothing to undo.',
    page: 'repair.md#spreading-data',
  },
  CHUNKS_DEGRADED: {
    meaning:
      'Some chunks are under-replicated, but have more than one replica. Or they are missing, or share a node, in erasure-coded stripes that survive another failure.',
    check: '`holdfast repair status` shows which repairs are waiting, why, and until when.',
    act: 'Usually nothing: repair starts automatically after the repair delay. If the message says that no node can take another replica, add a node or bring one back.',
    verify: '`holdfast status --details` shows all chunks as healthy.',
    undo: 'Nothing to undo.',
    page: 'repair.md',
  },
  PUTS_REFUSED: {
    meaning:
      'New objects cannot be placed: too few disks, nodes, machines or zones are up and have free space. Existing objects can still be read.',
    check: '`holdfast node ls` shows which nodes are down, draining, in maintenance or full.',
    act: 'Bring nodes back or add more. A machine that is down counts towards the write concern until it is removed with `holdfast machine remove NAME`. If the nodes are full, the message says how to make room. Lower `--min-copies` or `--min-zones` on the meta nodes only if you accept lower durability. With `holdfast server`, they are the variables `HOLDFAST_MIN_COPIES` and `HOLDFAST_MIN_ZONES`.',
    verify: 'A put succeeds and the code clears.',
    undo: 'If you lowered a minimum, restore it on each meta node and restart them one at a time.',
    page: 'nodes.md#placement',
  },
  NODE_ADDRESS: {
    meaning:
      'A storage node runs, but the address that it advertises does not lead to it. Clients and repair use that address, so they cannot write to the node or read from it.',
    check:
      '`holdfast doctor` writes to every node from this machine. Compare `--advertise` and `--listen` of the nodes named, and check firewalls and port mappings.',
    act: 'Restart each of these nodes with an `--advertise` address of its own that clients, storage nodes and meta nodes can reach.',
    verify: 'The code clears, and the write test of `holdfast doctor` passes.',
    undo: 'Nothing to undo: the data on the node is not touched.',
    page: 'nodes.md#addresses',
  },
  WRITE_TEST_FAILED: {
    meaning:
      '`holdfast doctor` could not write a test chunk to a storage node that is up, or could not read it back. Only `doctor` reports this code.',
    check: 'Can this machine reach the address named? Run `holdfast doctor` on another machine to compare.',
    act: 'Open the route or the firewall, or restart the node with an `--advertise` address that clients can reach. For a disk error, read the log of that node.',
    verify: 'The write test of `holdfast doctor` passes.',
    undo: 'Nothing to undo.',
    page: 'nodes.md#addresses',
  },
  ...machineCodes,
  ...drillCodes,
  ...releaseCodes,
  ...spaceCodes,
  ...taskCodes,
  ...volumeCodes,
  ...addressCodes,
  FILESYSTEM_SHARED: {
    meaning:
      'Several disks are directories of one filesystem. Its space counts once, and its failure destroys every copy on it. This is a notice: it does not change the verdict, and it is expected with `holdfast up`.',
    check: '`holdfast node show ID` names the filesystem of each disk. Is a mount missing?',
    act: 'For data that matters, add disks on filesystems of their own, then drain and remove the nodes that share one.',
    verify: 'The notice clears.',
    undo: '`holdfast node activate ID` ends a drain.',
    page: 'disks.md#shared-filesystems',
  },
  DRIVE_SHARED: {
    meaning:
      'Several disks are partitions, logical volumes, subvolumes or loop files of one drive, whose failure destroys every copy on them. This is a notice: it does not change the verdict.',
    check: '`holdfast disk ls` shows the serial number of each drive, and `lsblk` its partitions.',
    act: 'Add disks on drives of their own, then remove all but one of those that share a drive.',
    verify: 'The notice clears.',
    undo: 'Add the removed disk again.',
    page: 'disks.md#shared-filesystems',
  },
  STRIPES_NEED_NODE: {
    meaning:
      'Each member of an erasure-coded stripe needs its own node, or in a small cluster its own disk, and too few are in service. The data is readable, but survives fewer failures until there is another.',
    check: '`holdfast node ls` and `holdfast disk ls` show what is down, failed or draining.',
    act: 'Bring back or replace the node or disk. Repair then starts automatically. To stay at fewer, turn erasure coding off for the bucket, which needs room for replicas.',
    verify: 'The code clears.',
    undo: 'Nothing to undo.',
    page: 'repair.md#stripes',
  },
  REPLICAS_UNMET: {
    meaning:
      'Data was stored with more replicas than the cluster has disks. A disk holds at most one copy of a chunk, so repair cannot make the rest.',
    check: '`holdfast fsck` names the objects. `holdfast node ls` lists the nodes.',
    act: 'Add disks or storage nodes, or put the objects again with a lower `--replicas`.',
    verify: 'The code clears.',
    undo: 'Nothing to undo.',
    page: 'nodes.md#placement',
  },
  NODE_DOWN: {
    meaning: 'A storage node has crashed, hangs or is unreachable. Clients use the other nodes.',
    check:
      'Check whether its process is running, and read the end of its log. `holdfast incident ls` shows when it went down.',
    act: 'Restart it with the same flags. If the machine is permanently lost, run `holdfast node remove ID`, or with `holdfast server` run `holdfast machine remove NAME`.',
    verify: '`holdfast node ls` shows it as up, or no longer shows it.',
    undo: '`holdfast node activate ID` reactivates a removed node.',
    page: 'nodes.md#node-down',
  },
  NODE_SUSPECTED: {
    meaning:
      'A storage node has missed its heartbeats for a few seconds. It gets no new chunks, and reads prefer other nodes.',
    check: '`holdfast node show ID` gives the reason.',
    act: 'Wait: within seconds the node is marked up or down.',
    verify: '`holdfast status` no longer shows the code.',
    undo: 'Nothing to undo.',
    page: 'nodes.md#node-down',
  },
  NODE_SUSPECT: {
    meaning:
      'The health command (`--health-command`) of a storage node reports a problem. The node gets no new chunks, and reads prefer other nodes.',
    check: 'The message shows the last line of the command’s output.',
    act: 'Fix the reported problem, or drain the node: `holdfast node drain ID`.',
    verify: 'The code clears when the command succeeds twice in a row.',
    undo: '`holdfast node activate ID` ends a drain.',
    page: 'nodes.md#node-down',
  },
  NODE_MAINTENANCE: {
    meaning:
      'A storage node is in maintenance and expected back. Its replicas are not rebuilt until the maintenance window ends.',
    check: '`holdfast node show ID` shows when the window ends.',
    act: 'Finish the work and start the node.',
    verify: '`holdfast node ls` shows it as up and active.',
    undo: '`holdfast node activate ID` ends the maintenance.',
    page: 'nodes.md#planned-work',
  },
  ...diskHealthCodes,
  CORRUPTION_FOUND: {
    meaning:
      'A replica does not match its checksum. No client received the corrupt data. The replica is rebuilt from an intact one.',
    check: '`holdfast scrub status` lists the findings. Check whether they are all on one disk.',
    act: 'A single finding needs no action. For several on one disk, run `holdfast scrub start --node ID`, mount a new drive beside it, and run `holdfast disk replace DISK --with NEW_PATH`.',
    verify: '`holdfast scrub status` shows no open finding.',
    undo: 'Nothing to undo.',
    page: 'disks.md#corruption',
  },
  STORM_BRAKE: {
    meaning:
      'A whole zone or many nodes went down at once, which usually means a network or power failure. Non-urgent repair is on hold.',
    check: 'Check whether the nodes are still running behind a failed network link.',
    act: 'Bring them back. If that will take long and the other nodes have space for all the data, run `holdfast repair resume`.',
    verify: '`holdfast repair status` shows no hold.',
    undo: '`holdfast repair pause` pauses repair again.',
    page: 'repair.md',
  },
  REPAIR_PAUSED: {
    meaning:
      'An operator paused repair. Chunks with only one replica are still repaired, unless the pause used `--all`.',
    check: '`holdfast repair status` shows when the pause ends.',
    act: 'Run `holdfast repair resume` when the pause is no longer needed. Do so before you treat any chunk as lost: repair may rebuild it from the intact blocks of corrupt replicas.',
    verify: '`holdfast repair status` shows no hold.',
    undo: '`holdfast repair pause --for 2h`.',
    page: 'repair.md',
  },
  DRAIN_STUCK: {
    meaning:
      'A node or disk is draining, but no other is eligible or has space for some of its chunks. They keep all their replicas, but the drain cannot finish.',
    check:
      '`holdfast repair status` shows which chunks are blocked and why. `holdfast node show ID` shows what the node still holds.',
    act: 'Add a node or a disk, unless `holdfast status --details` shows enough reclaimable space. The drain resumes automatically.',
    verify: '`holdfast node show ID` shows fewer chunks each time.',
    undo: '`holdfast node activate ID` or `holdfast disk activate DISK` ends the drain.',
    page: 'nodes.md#planned-work',
  },
  ...memberCodes,
  GATEWAY_DOWN: {
    meaning:
      'An S3 gateway died, hangs or cannot reach the meta leader. Its clients fail unless a load balancer avoids it. No data is at risk.',
    check: '`holdfast gateway ls` shows its address, and `holdfast incident ls` how it failed.',
    act: 'Restart it. If it was replaced under another id, run `holdfast gateway forget ID`, or wait an hour.',
    verify: '`holdfast gateway ls` shows every gateway as up.',
    undo: 'Nothing to undo: a forgotten gateway is listed again when it starts.',
    page: 'monitoring.md#failing-gateways',
  },
  REPLICATION_BROKEN: {
    meaning:
      'A replication rule or webhook delivers nothing. `broken`: a call fails, and the replicator keeps trying. `held`: it waits for an operator. Its changes wait in the change feed.',
    check:
      'The message gives the cause. Check that the replicator reaches the destination, and that its key is valid there.',
    act: 'Repair the link, the destination or the key. For a held rule, do what the message says.',
    verify: '`holdfast status --details` shows it as `following`, and its lag falls.',
    undo: 'Nothing to undo.',
    page: 'monitoring.md#replication-and-webhooks',
  },
  REPLICATOR_MISSING: {
    meaning: 'No replicator runs a replication rule or webhook. Its changes wait in the change feed.',
    check: 'Check whether a replicator is running, and read the end of its log.',
    act: '`holdfast server` starts one by itself, so read `logs/replicator.log` in its data directory. Otherwise start `holdfast replicator` with the addresses of this cluster.',
    verify: '`holdfast status --details` no longer shows it as `waiting`.',
    undo: 'Nothing to undo.',
    page: 'monitoring.md#replication-and-webhooks',
  },
  REPLICATION_PARKED: {
    meaning:
      'Some changes cannot be delivered, for example because of a quota, a permission or a lost chunk. Other keys are not held up.',
    check:
      '`holdfast replication status` lists each change with its reason, and `holdfast migrate status` those of a migration.',
    act: 'Remove the cause. The replicator tries parked changes again by itself.',
    verify: '`holdfast status --details` shows 0 parked changes.',
    undo: 'Nothing to undo.',
    page: 'monitoring.md#replication-and-webhooks',
  },
  EXPIRY_WAITING: {
    meaning:
      'Versions are due under a lifecycle rule, and stay because the other site may not have them or may have changed them.',
    check: '`holdfast replication status` at the cluster that has the rule shows why it is behind.',
    act: 'Resume or repair the rule. If the other site is permanently lost, run `holdfast replication rm BUCKET`.',
    verify: 'The code clears at the next scan, which then expires the versions.',
    undo: 'An expired version cannot be restored.',
    page: 'replication.md#lifecycle-rules',
  },
  SETTING_INACTIVE: {
    meaning:
      'A paired bucket has lifecycle rules or a default retention from before cluster version 4, which do not apply to its copies.',
    check: '`holdfast bucket show BUCKET` lists the settings.',
    act: 'Run `holdfast upgrade`. Then activate the rules with `holdfast bucket lifecycle BUCKET --activate`, or remove them.',
    verify: '`holdfast status` no longer shows the code.',
    undo: 'Remove the rules. `holdfast replication verify BUCKET --repair` copies what the source still has.',
    page: 'replication.md#settings-of-the-destination',
  },
  REPLICATION_LAG: {
    meaning:
      'A replication rule or webhook works, but is more than 5 minutes behind. The loss of this site would lose those changes.',
    check:
      '`holdfast status --watch` shows whether the lag falls. Check the rate limit of the rule, the link and the load of the destination.',
    act: 'If the lag keeps growing, raise the rate limit or the bandwidth, or write less.',
    verify: 'The code clears.',
    undo: 'Nothing to undo.',
    page: 'monitoring.md#replication-and-webhooks',
  },
  DELETES_HELD: {
    meaning:
      'The metadata may be older than the disks: it was recovered or restored, or a disk, backup, journal or meta node shows changes that it lacks. Chunk deletion is suspended until an operator resumes it.',
    check: '`holdfast deletes status` lists the evidence, and shows how much stored data is unknown to the metadata.',
    act: 'Start every storage node. If a newer backup is named, continue from it. Otherwise check which objects are missing, then run `holdfast deletes resume`, which gives them up.',
    verify: 'The code clears.',
    undo: 'Not possible: chunks that are deleted after the resume cannot be recovered.',
    page: 'metadata.md#held-deletes',
  },
  VERSION_BEHIND: {
    meaning:
      'Every node supports a newer cluster version than the active one. New features stay disabled until you upgrade the cluster version.',
    check: '`holdfast upgrade` lists what each node supports and changes nothing.',
    act: 'Run `holdfast upgrade --yes` as soon as you have checked that the new release serves your clients. Below version 5, a reverted system disk can go unnoticed, and newer data is then deleted.',
    verify: 'The code clears.',
    undo: 'Not possible: older binaries no longer start after the upgrade.',
    page: 'upgrade.md#the-cluster-version',
  },
  ...securityCodes,
  ...endpointCodes,
  ...restoreCodes,
  ...alertCodes,
  ...archiveCodes,
  CLOCK_UNCONFIRMED: {
    meaning:
      'A clock has jumped, or a cluster on one machine was stopped for more than 5 minutes, and no second machine confirms the new time. Nothing expires and no lock ends by that time. It is only a notice while all clocks agree with cluster time.',
    check: '`holdfast clock status` shows cluster time, confirmed time and the clock of each node.',
    act: 'Set the wrong clock. If the clocks are right, run `holdfast clock confirm --yes`, or `holdfast clock correct` if cluster time is ahead of them.',
    verify: 'The code clears.',
    undo: 'Not possible after a confirmation: expired objects cannot be recovered.',
    page: 'clocks.md#an-unconfirmed-time',
  },
  CLOCK_SKEW: {
    meaning:
      'The clock of a node is more than 30 s from cluster time or from that of the leader. A node whose clock is wrong refuses valid certificates as expired or not yet valid. This is a notice: it does not change the verdict.',
    check: 'Run `timedatectl` or `chronyc tracking` on the nodes named and on the leader.',
    act: 'Restart the time service on the machine whose clock is wrong.',
    verify: 'The notice clears.',
    undo: 'Nothing to undo.',
    page: 'clocks.md#a-wrong-clock',
  },
  ACCESS_REFUSED: {
    meaning:
      'This machine and the meta nodes do not trust each other, or the key lacks the right `holdfast:Monitor`. The cluster itself may be healthy. Only `doctor` reports this code.',
    check:
      'The message names the cause. If a certificate has expired or is not valid yet, compare the clocks of both machines.',
    act: 'Give the client the CA of the cluster and a valid access key, and use an address that the certificate names. Renew an expired certificate.',
    verify: '`holdfast status` answers.',
    undo: 'Nothing to undo.',
    page: 'securing.md#refused-nodes-and-clients',
  },
} as const satisfies Readonly<Record<string, HealthAdvice>>

export type HealthCodeName = keyof typeof healthCodes

export interface HealthFinding {
  readonly code: HealthCodeName
  readonly severity: 'notice' | 'warning' | 'critical'
  readonly summary: string
  /** What is wrong, without advice. Absent if `summary` has no advice; otherwise use `withAdvice`. */
  readonly cause?: string
  /** The part of `summary` that says what to do. Without it, the advice of the code applies. */
  readonly next?: string
  /** Page of docs/operating, if it is not that of the code. */
  readonly page?: string
  /** What it is about, so that an alert is sent for each further one. It stays on the leader. */
  readonly subjects?: readonly string[]
}

export type FindingText = Pick<HealthFinding, 'summary' | 'cause' | 'next'>

/** The texts of a finding that has its own advice. */
export function withAdvice(cause: string, next: string, separator = ': '): Required<FindingText> {
  return { summary: `${cause}${separator}${next}`, cause, next }
}

export function prefixed(prefix: string, { summary, cause, next }: FindingText): FindingText {
  return { summary: prefix + summary, ...(cause !== undefined && { cause: prefix + cause }), ...(next && { next }) }
}

/** The same texts with other advice. The summary of a `withAdvice` ends with its advice. */
export function withOtherAdvice({ summary, cause = summary, next = '' }: FindingText, other: string): FindingText {
  return { summary: summary.slice(0, summary.length - next.length) + other, cause, next: other }
}

/** The texts of a finding with several parts. A string is a part without advice. */
export function joinTexts(parts: readonly (string | FindingText)[]): FindingText {
  const texts = parts.map((part): FindingText => (typeof part === 'string' ? { summary: part } : part))
  const summary = texts.map((one) => one.summary).join('; ')
  const next = [...new Set(texts.flatMap((one) => one.next ?? []))].join('; ')
  return next === '' ? { summary } : { summary, cause: texts.map((one) => one.cause ?? one.summary).join('; '), next }
}

/** Undefined for an unknown code from a newer leader. `page` is that of the finding. */
export function adviceOf(code: string, page?: string): HealthAdvice | undefined {
  const advice = Object.hasOwn(healthCodes, code) ? healthCodes[code as HealthCodeName] : undefined
  return advice && page ? { ...advice, page } : advice
}
