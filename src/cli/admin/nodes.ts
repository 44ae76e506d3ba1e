/**
 * `node`: admin actions on storage nodes. An action that would leave chunks below their minimum replicas needs --yes.
 */

import type { Command } from 'commander'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { quote } from '../../model/names.ts'
import { sumSpace } from '../../model/disks/space.ts'
import type { NodeDirected, NodeImpact } from '../../sdk/api/maintenance-types.ts'
import type { ClusterStatus, StatusDisk, StatusNode } from '../../sdk/api/admin-types.ts'
import {
  type CommonOptions,
  parseTime,
  type Run,
  runWithStore,
  type Surroundings,
  warn,
  withCommon,
} from '../context.ts'
import { examples, plural, showBytes, showSeconds, table } from '../format.ts'
import { followWork, isCheck, isDrain, tellWork } from '../tasks/work.ts'

/** The longest maintenance period that the cluster accepts. */
export const maintenanceMaxMs = 168 * 3_600_000
export const maintenanceDefaultMs = 30 * 60_000

/** A short note on an unhealthy disk, or undefined. The health code carries the full reason. */
function noteOf(disk: StatusDisk): string | undefined {
  if (disk.state !== 'ok') return `disk ${disk.number} ${disk.state}`
  if (disk.draining) return `disk ${disk.number} draining`
  return isFull(disk) ? `disk ${disk.number} full` : undefined
}

/** Placement skips a disk that has no space for one chunk of the maximum size. */
function isFull({ heard, capacityBytes, freeForNewBytes }: StatusDisk): boolean {
  return heard && capacityBytes > 0 && freeForNewBytes < limits.chunkBytesMax
}

const notKnown = 'unknown'

/** An older leader does not report stored bytes. */
function showStored(disks: readonly StatusDisk[]): string {
  const isKnown = disks.every(({ heard, chunks, storedBytes }) => heard && (chunks === 0 || storedBytes > 0))
  return isKnown ? showBytes(disks.reduce((sum, disk) => sum + disk.storedBytes, 0)) : '-'
}

function showFilesystem({ filesystem, sharedWith }: StatusDisk): string {
  if (filesystem === '') return notKnown
  return sharedWith === 0 ? filesystem : `${filesystem}, shared with ${plural(sharedWith, 'other disk')}`
}

export function showNodes(nodes: ClusterStatus['nodes'], drained: ReadonlySet<string> = new Set()): string {
  const rows = nodes.map((node) => {
    // A failed or replaced disk stays listed until it is removed, but holds nothing readable.
    const disks = node.disks.filter(({ state }) => state !== 'failed')
    // A new leader has no heartbeat from a node that was already down.
    const isHeard = disks.length === 0 || disks.some(({ heard }) => heard)
    const { usedBytes: used, capacityBytes: capacity } = sumSpace(disks)
    const chunks = disks.reduce((sum, disk) => sum + disk.chunks, 0)
    const bad = node.disks.flatMap((disk) => noteOf(disk) ?? [])
    const closed = node.faults.map(({ path }) => `${path} cannot be opened`)
    const pending = node.health === 'up' && disks.some((disk) => !disk.reconciled) ? ['reconciling'] : []
    const isDrained =
      drained.has(node.id) ||
      (node.mode === 'draining' && node.health === 'up' && node.disks.every((disk) => disk.heard && disk.chunks === 0))
    const share = capacity === 0 ? '-' : `${isHeard ? showBytes(used) : notKnown} of ${showBytes(capacity)}`
    return [
      node.id,
      node.zone,
      node.health,
      node.mode,
      node.address,
      isHeard ? String(chunks) : '-',
      showStored(disks),
      share,
      node.machine,
      [
        ...(node.addressProblem === '' ? [] : ['wrong address']),
        ...bad,
        ...closed,
        ...pending,
        ...(isDrained ? ['drained'] : []),
        ...(node.reason === '' ? [] : [node.reason]),
        ...(disks.some(({ sharedWith }) => sharedWith > 0) ? ['shared filesystem'] : []),
      ].join(', '),
    ]
  })
  const columns = [
    'NODE',
    'ZONE',
    'HEALTH',
    'MODE',
    'ADDRESS',
    'CHUNKS',
    'STORED',
    'FILESYSTEM USED',
    'MACHINE',
    'NOTES',
  ]
  return table(columns, rows, ['CHUNKS', 'STORED'])
}

/** Describes in one sentence the impact of losing the node. */
export function showImpact(impact: NodeImpact): string {
  const { chunks, lost, lastCopy, belowFloor, fewerZones, lessSpread, examples: some } = impact
  const puts = impact.putsRefused === '' ? '' : `; ${showRefused(impact)}`
  const left = [
    lost > 0 ? `${plural(lost, 'chunk')} with no replica` : '',
    lastCopy > 0 ? `${plural(lastCopy, 'chunk')} with one replica left` : '',
    belowFloor > lost + lastCopy ? `${plural(belowFloor - lost - lastCopy, 'chunk')} below minimum replicas` : '',
    fewerZones > 0 ? showFewerZones(impact) : '',
    lessSpread > 0 ? `${plural(lessSpread, 'chunk')} on one machine only` : '',
  ].filter((part) => part !== '')
  if (chunks === 0 && left.length === 0) return `it holds no needed replicas${puts}`
  const held = chunks === 0 ? 'it holds no replicas now' : `it holds replicas of ${plural(chunks, 'chunk')}`
  const worst = left.length === 0 ? 'each keeps a majority of its replicas' : left.join(', ')
  // The examples are sorted worst first. The remaining ones are merely under-replicated.
  const meant = some.slice(0, Math.max(belowFloor, lost + lastCopy) + Math.max(fewerZones, lessSpread))
  const named = left.length === 0 ? '' : ` (${meant.slice(0, 3).join(', ')}${meant.length > 3 ? ', ...' : ''})`
  const coded = impact.members > 0 ? ', counting a stripe that can lose n more nodes as n + 1 replicas' : ''
  return `${held}; without it: ${worst}${named}${coded}${puts}`
}

function showFewerZones({ fewerZones }: NodeImpact): string {
  return `${plural(fewerZones, 'chunk')} in fewer zones than --min-zones requires`
}

function showRefused({ putsRefused }: NodeImpact): string {
  return `new objects would be refused: ${putsRefused}`
}

/** A node is not drained while a chunk exists only on its failed disk: the chunk may still be recoverable. */
function isDrained({ chunks, lost }: NodeImpact): boolean {
  return chunks === 0 && lost === 0
}

/**
 * Returns the draining nodes that hold no needed replica. Chunk counts cannot show this, because data that arrived too
 * late for a put stays on disk until the writer's lease expires.
 */
async function drainedOf(run: Run, nodes: ClusterStatus['nodes']): Promise<ReadonlySet<string>> {
  const drained = new Set<string>()
  for (const { id, mode } of nodes) {
    if (mode === 'draining' && isDrained(await run.store.admin.nodes.impact(id, run.limits))) drained.add(id)
  }
  return drained
}

async function findNode(run: Run, id: string): Promise<StatusNode> {
  const { nodes } = await run.store.admin.status(run.limits)
  const node = nodes.find((one) => one.id === id)
  if (node !== undefined) return node
  const known = nodes.map((one) => one.id).join(', ') || 'none'
  throw new StoreError('NOT_FOUND', `${quote(id)} is not a storage node of this cluster: it has ${known}`)
}

async function showNode(run: Run, id: string): Promise<void> {
  const node = await findNode(run, id)
  const impact = await run.store.admin.nodes.impact(id, run.limits)
  const disks = node.disks.map((disk) => [
    String(disk.number),
    disk.state,
    disk.reconciled ? 'yes' : 'no',
    disk.heard ? String(disk.chunks) : '-',
    showStored([disk]),
    `${disk.heard ? showBytes(disk.usedBytes) : notKnown} of ${showBytes(disk.capacityBytes)}`,
    disk.heard ? showBytes(disk.freeForNewBytes) : notKnown,
    showFilesystem(disk),
    disk.path || '-',
    disk.serial || '-',
    disk.smart,
    disk.reason,
  ])
  const columns = [
    'DISK',
    'STATE',
    'RECONCILED',
    'CHUNKS',
    'STORED',
    'FILESYSTEM USED',
    'FREE FOR NEW',
    'FILESYSTEM',
    'PATH',
    'SERIAL',
    'SMART',
    'REASON',
  ]
  const problem = node.addressProblem === '' ? '' : `${node.addressProblem}\n`
  const text = `${showNodes([node], new Set(isDrained(impact) && node.mode === 'draining' ? [id] : []))}\n\n${table(columns, disks, ['DISK', 'CHUNKS', 'STORED'])}\n\n${problem}${showImpact(impact)}`
  run.result({ ...node, impact }, text)
}

interface NodeFlags extends CommonOptions {
  readonly yes?: boolean
  readonly for?: string
  readonly disk?: string
}

function parseDisk(text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  if (/^[1-9]\d{0,8}$/.test(text)) return Number(text)
  throw new StoreError('USAGE', `--disk ${quote(text)} is not a disk number: "holdfast node show ID" lists them`)
}

type NodeAction = 'maintenance' | 'activate' | 'drain' | 'remove'

const outcomes: Readonly<Record<Exclude<NodeAction, 'remove'>, string>> = {
  maintenance:
    'is in maintenance: it receives no new chunks, and its chunks are not re-replicated while a majority of their replicas is up; maintenance ends after',
  activate: 'is active',
  drain: 'is draining: "holdfast node ls" shows when it is drained and can be removed',
}

/** Describes what happens to the chunks of a removed node or disk. */
export const unknownLoss =
  'the reply with the number of lost chunks did not arrive: "holdfast fsck" names any lost object'

function removed(id: string, disk: number | undefined, { impact: { lost }, isLossUnknown }: NodeDirected): string {
  const what =
    disk === undefined ? `node ${id} is removed, and can no longer register` : `disk ${disk} of node ${id} is removed`
  if (isLossUnknown) return `${what}; ${unknownLoss}`
  if (lost === 0) return `${what}: its chunks are re-replicated from the other nodes`
  const back = disk === undefined ? `"holdfast node activate ${id}" restores the node` : 'the disk is reinstalled'
  const given = `${plural(lost, 'chunk')} that had no other replica cannot be read unless ${back}`
  return `${what}: ${given}; its other chunks are re-replicated from the other nodes`
}

/** Removing a node revoked its certificates, and activating it does not undo that. */
async function warnIfRevoked({ store, limits: within, surroundings }: Run, id: string): Promise<void> {
  // The activation has succeeded, whatever happens here.
  const status = await store.access.security.status(within).catch(() => undefined)
  if (status === undefined || status.mode === 'off') return
  const isRevoked = status.revoked.some(({ role, node }) => role === 'storage' && node === id)
  if (!isRevoked || status.nodes.some(({ node, mode }) => node === id && mode !== null)) return
  const advice = `run "holdfast cert issue storage ${id} --force" and copy the files to the node. A machine of holdfast server gets one when it joins again`
  warn(surroundings, `the earlier certificates of ${id} are revoked, so it registers only with a new one: ${advice}`)
}

async function runAction(run: Run, action: NodeAction, id: string, flags: NodeFlags): Promise<void> {
  const { nodes } = run.store.admin
  const force = flags.yes === true
  const disk = parseDisk(flags.disk)
  const givenMs = flags.for === undefined ? maintenanceDefaultMs : parseTime(flags.for, '--for', maintenanceMaxMs)
  const forMs = action === 'maintenance' ? givenMs : undefined
  const directed: NodeDirected = await followWork(run, isCheck, () =>
    nodes[action](id, { ...run.limits, force, disk, forMs }),
  )
  if (!directed.done) {
    // With --json, scripts get the same impact report that the error describes.
    if (run.json) run.result({ node: id, ...directed }, '')
    const { nodes: all } = await run.store.admin.status(run.limits)
    throw refusal(action, id, directed.impact, all)
  }
  const ends = forMs === undefined ? '' : ` ${showSeconds(Math.ceil(forMs / 1000))}`
  const text = action === 'remove' ? removed(id, disk, directed) : `node ${id} ${outcomes[action]}${ends}`
  run.result({ node: id, ...directed }, text)
  if (action === 'activate') await warnIfRevoked(run, id)
}

function refusal(action: NodeAction, id: string, impact: NodeImpact, nodes: ClusterStatus['nodes']): StoreError {
  const isDown = nodes.some((node) => node.id === id && node.health === 'down')
  const first = action !== 'remove' ? 'wait for repair, add a node' : isDown ? 'bring it back' : 'drain it first'
  const notTakenOut = impact.erasureRefused === '' ? `${showImpact(impact)}: ${first}` : impact.erasureRefused
  const why =
    action === 'drain'
      ? `${whyNotDrained(id, impact, nodes)}, or give --yes to move what can be moved`
      : `${notTakenOut}, or give --yes`
  return new StoreError('CONDITION_FAILED', `not done: ${action} ${id}: ${why}`)
}

/** Explains why a drain would be incomplete or harmful. */
export function whyNotDrained(id: string, impact: NodeImpact, nodes: ClusterStatus['nodes']): string {
  const { stuck, moveBytes, roomBytes, fewerZones, lessSpread, putsRefused } = impact
  const reasons = [
    stuck > 0 ? `${plural(stuck, 'chunk')} would stay, ${whyStuck(id, nodes)}` : '',
    roomBytes < moveBytes
      ? `${showBytes(moveBytes)} would have to move, and the other nodes have space for ${showBytes(roomBytes)} of it: free up space, add a node`
      : '',
    fewerZones > 0 ? `it would leave ${showFewerZones(impact)}: add a node in another zone` : '',
    lessSpread > 0
      ? `it would leave ${plural(lessSpread, 'chunk')} on fewer machines or nodes: add a replacement first`
      : '',
    putsRefused === '' ? '' : showRefused(impact),
    impact.erasureRefused,
  ]
  return reasons.filter((reason) => reason !== '').join('; ')
}

function whyStuck(id: string, nodes: ClusterStatus['nodes']): string {
  const full = nodes.filter((node) => node.id !== id && node.health === 'up' && node.disks.some(isFull))
  const copies = 'they have the maximum of 8 replicas'
  if (full.length === 0) return `because no other node is available or ${copies}: add a node`
  return `because no other node has space (full: ${full.map((node) => node.id).join(', ')}) or ${copies}: free up space, add a node`
}

export function addNodeCommands(program: Command, surroundings: Surroundings): void {
  const node = program.command('node').description('storage nodes: list, maintain, drain, remove')
  withCommon(node.command('ls'))
    .description('list storage nodes')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const { nodes } = await run.store.admin.status(run.limits)
        const drained = await drainedOf(run, nodes)
        run.result(nodes, nodes.length === 0 ? 'no storage node has registered' : showNodes(nodes, drained))
        if (nodes.some(({ id, mode }) => mode === 'draining' && !drained.has(id))) await tellWork(run, isDrain)
      }),
    )
  withCommon(node.command('show <id>'))
    .description('show a node, its disks, and the impact of losing it')
    .action((id: string, flags: CommonOptions) => runWithStore(surroundings, flags, (run) => showNode(run, id)))
  const add = (action: NodeAction, description: string, ...lines: readonly string[]): Command => {
    const command = withCommon(node.command(`${action} <id>`)).description(description)
    if (action !== 'activate')
      command.option('--yes', 'proceed even if chunks fall below their minimum replicas or puts would be refused')
    return command
      .addHelpText('after', examples(...lines))
      .action((id: string, flags: NodeFlags) =>
        runWithStore(surroundings, flags, (run) => runAction(run, action, id, flags)),
      )
  }
  add(
    'maintenance',
    'put a node in maintenance: its chunks are not re-replicated while it is down',
    'holdfast node maintenance s1 --for 30m',
  ).option('--for <time>', 'end maintenance automatically after this time (default: 30m, at most 168h)')
  add('activate', 'end maintenance or draining, or restore a removed node', 'holdfast node activate s1')
  add('drain', 'move all replicas to other nodes; the node keeps serving reads', 'holdfast node drain s1')
  add(
    'remove',
    'permanently remove a node or disk',
    'holdfast node remove s1            # after it was drained, or died',
    'holdfast node remove s1 --disk 4   # a disk that was replaced',
  ).option('--disk <number>', 'only this disk, which must not be in use')
}
