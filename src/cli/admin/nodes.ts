/**
 * `node`: storage nodes, and what people decide about them. What would take chunks below their floor is shown and
 * refused without --yes.
 */

import type { Command } from 'commander'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { quote } from '../../model/names.ts'
import { sumSpace } from '../../model/space.ts'
import type { NodeDirected, NodeImpact } from '../../sdk/api/maintenance-types.ts'
import type { ClusterStatus, StatusDisk, StatusNode } from '../../sdk/api/admin-types.ts'
import { type CommonOptions, parseTime, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, plural, showBytes, showSeconds, table } from '../format.ts'

/** The cluster takes no longer maintenance. */
const maintenanceMaxMs = 168 * 3_600_000
const maintenanceDefaultMs = 30 * 60_000

/** What is wrong with a disk, short; the reason is with its code. Undefined when nothing is. */
function noteOf(disk: StatusDisk): string | undefined {
  if (disk.state !== 'ok') return `disk ${disk.number} ${disk.state}`
  return isFull(disk) ? `disk ${disk.number} full` : undefined
}

/** Less than one chunk of the largest size is not placed there any more. */
function isFull({ heard, capacityBytes, freeForNewBytes }: StatusDisk): boolean {
  return heard && capacityBytes > 0 && freeForNewBytes < limits.chunkBytesMax
}

const notKnown = 'not known'

/** An older leader does not report stored bytes. */
function showStored(disks: readonly StatusDisk[]): string {
  const isKnown = disks.every(({ heard, chunks, storedBytes }) => heard && (chunks === 0 || storedBytes > 0))
  return isKnown ? showBytes(disks.reduce((sum, disk) => sum + disk.storedBytes, 0)) : '-'
}

function showFilesystem({ filesystem, sharedWith }: StatusDisk): string {
  if (filesystem === '') return notKnown
  return sharedWith === 0 ? filesystem : `${filesystem}, shared with ${plural(sharedWith, 'other disk')}`
}

/** The nodes as a table. */
export function showNodes(nodes: ClusterStatus['nodes'], drained: ReadonlySet<string> = new Set()): string {
  const rows = nodes.map((node) => {
    // One that failed, or was replaced, stays listed until it is removed. It holds nothing that can be read.
    const disks = node.disks.filter(({ state }) => state !== 'failed')
    // A new leader has heard nothing of a node that was down before.
    const isHeard = disks.length === 0 || disks.some(({ heard }) => heard)
    const { usedBytes: used, capacityBytes: capacity } = sumSpace(disks)
    const chunks = disks.reduce((sum, disk) => sum + disk.chunks, 0)
    const bad = node.disks.flatMap((disk) => noteOf(disk) ?? [])
    const closed = node.faults.map(({ path }) => `${path} does not open`)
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
  const columns = ['NODE', 'ZONE', 'HEALTH', 'MODE', 'ADDRESS', 'CHUNKS', 'STORED', 'FILESYSTEM USED', 'NOTES']
  return table(columns, rows, ['CHUNKS', 'STORED'])
}

/** What is left without the node, in a sentence. */
export function showImpact(impact: NodeImpact): string {
  const { chunks, lost, lastCopy, belowFloor, fewerZones, examples: some } = impact
  const puts = impact.putsRefused === '' ? '' : `; ${showRefused(impact)}`
  const left = [
    lost > 0 ? `${plural(lost, 'chunk')} without any copy` : '',
    lastCopy > 0 ? `${plural(lastCopy, 'chunk')} with one copy left` : '',
    belowFloor > lost + lastCopy ? `${plural(belowFloor - lost - lastCopy, 'chunk')} below the floor of copies` : '',
    fewerZones > 0 ? showFewerZones(impact) : '',
  ].filter((part) => part !== '')
  if (chunks === 0 && left.length === 0) return `it holds no copy that is needed${puts}`
  const held = chunks === 0 ? 'it holds no copy now' : `it holds copies of ${plural(chunks, 'chunk')}`
  const worst = left.length === 0 ? 'each keeps a majority of its copies' : left.join(', ')
  // The worst come first; those behind them only lack a copy.
  const meant = some.slice(0, Math.max(belowFloor, lost + lastCopy) + fewerZones)
  const named = left.length === 0 ? '' : ` (${meant.slice(0, 3).join(', ')}${meant.length > 3 ? ', ...' : ''})`
  return `${held}; without it: ${worst}${named}${puts}`
}

function showFewerZones({ fewerZones }: NodeImpact): string {
  return `${plural(fewerZones, 'chunk')} in fewer zones than --min-zones asks for`
}

function showRefused({ putsRefused }: NodeImpact): string {
  return `new objects would be refused: ${putsRefused}`
}

/** What only a failed disk has may still be had from there. */
function isDrained({ chunks, lost }: NodeImpact): boolean {
  return chunks === 0 && lost === 0
}

/**
 * Nodes that hold nothing which is needed. What lies on their disks does not say it: bytes that came too late for a put stay there
 * until their writer's lease is over.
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
  throw new StoreError('NOT_FOUND', `${quote(id)} is no storage node of this cluster: it has ${known}`)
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
    disk.reason,
  ])
  const columns = [
    'DISK',
    'STATE',
    'COUNTS',
    'CHUNKS',
    'STORED',
    'FILESYSTEM USED',
    'FREE FOR NEW',
    'FILESYSTEM',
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

type Direction = 'maintenance' | 'activate' | 'drain' | 'remove'

const outcomes: Readonly<Record<Exclude<Direction, 'remove'>, string>> = {
  maintenance:
    'is in maintenance: it gets nothing new, and its absence is not repaired while a majority of the copies is up; ends by itself after',
  activate: 'is active',
  drain: 'is draining: "holdfast node ls" says when it is drained and can be removed',
}

/** What becomes of what a node, or a disk of it, held that is removed. */
function removed(id: string, disk: number | undefined, { lost }: NodeImpact): string {
  const what =
    disk === undefined ? `node ${id} is removed, and its process is refused` : `disk ${disk} of node ${id} is removed`
  if (lost === 0) return `${what}: what it held is copied from the other nodes`
  const back = disk === undefined ? `"holdfast node activate ${id}" takes it back` : 'it is put back'
  const given = `${plural(lost, 'chunk')} that had no other copy cannot be read unless ${back}`
  return `${what}: ${given}; what else it held is copied from the other nodes`
}

async function direct(run: Run, direction: Direction, id: string, flags: NodeFlags): Promise<void> {
  const { nodes } = run.store.admin
  const force = flags.yes === true
  const disk = parseDisk(flags.disk)
  const givenMs = flags.for === undefined ? maintenanceDefaultMs : parseTime(flags.for, '--for', maintenanceMaxMs)
  const forMs = direction === 'maintenance' ? givenMs : undefined
  const directed: NodeDirected = await nodes[direction](id, { ...run.limits, force, disk, forMs })
  if (!directed.done) {
    // A script decides by the same plan that a person reads in the error.
    if (run.json) run.result({ node: id, ...directed }, '')
    const { nodes: all } = await run.store.admin.status(run.limits)
    throw refusal(direction, id, directed.impact, all)
  }
  const ends = forMs === undefined ? '' : ` ${showSeconds(Math.ceil(forMs / 1000))}`
  const text = direction === 'remove' ? removed(id, disk, directed.impact) : `node ${id} ${outcomes[direction]}${ends}`
  run.result({ node: id, ...directed }, text)
}

function refusal(direction: Direction, id: string, impact: NodeImpact, nodes: ClusterStatus['nodes']): StoreError {
  const isDown = nodes.some((node) => node.id === id && node.health === 'down')
  const first = direction !== 'remove' ? 'wait for repair, add a node' : isDown ? 'bring it back' : 'drain it first'
  const why =
    direction === 'drain'
      ? `${whyNotDrained(id, impact, nodes)}, or give --yes to move what can be moved`
      : `${showImpact(impact)}: ${first}, or give --yes`
  return new StoreError('CONDITION_FAILED', `not done: ${direction} ${id}: ${why}`)
}

/** What a drain would leave undone, or do harm with. */
function whyNotDrained(id: string, impact: NodeImpact, nodes: ClusterStatus['nodes']): string {
  const { stuck, moveBytes, roomBytes, fewerZones, putsRefused } = impact
  const reasons = [
    stuck > 0 ? `${plural(stuck, 'chunk')} would stay, ${whyStuck(id, nodes)}` : '',
    roomBytes < moveBytes
      ? `${showBytes(moveBytes)} would have to move, and the other nodes have room for ${showBytes(roomBytes)} of it: make room, add a node`
      : '',
    fewerZones > 0 ? `it would leave ${showFewerZones(impact)}: add a node in another zone` : '',
    putsRefused === '' ? '' : showRefused(impact),
  ]
  return reasons.filter((reason) => reason !== '').join('; ')
}

/** Why chunks cannot leave the node, and what to do. */
function whyStuck(id: string, nodes: ClusterStatus['nodes']): string {
  const full = nodes.filter((node) => node.id !== id && node.health === 'up' && node.disks.some(isFull))
  const copies = 'because of 8 copies, the most there may be'
  if (full.length === 0) return `for want of another node or ${copies}: add a node`
  return `for want of another node with room (full: ${full.map((node) => node.id).join(', ')}) or ${copies}: make room, add a node`
}

/** Adds `node`. */
export function addNodeCommands(program: Command, surroundings: Surroundings): void {
  const node = program.command('node').description('storage nodes: list, maintain, drain, remove')
  withCommon(node.command('ls'))
    .description('list storage nodes')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const { nodes } = await run.store.admin.status(run.limits)
        const drained = await drainedOf(run, nodes)
        run.result(nodes, nodes.length === 0 ? 'no storage node has registered' : showNodes(nodes, drained))
      }),
    )
  withCommon(node.command('show <id>'))
    .description('one node with its disks, and what would be left without it')
    .action((id: string, flags: CommonOptions) => runWithStore(surroundings, flags, (run) => showNode(run, id)))
  const add = (direction: Direction, description: string, ...lines: readonly string[]): Command => {
    const command = withCommon(node.command(`${direction} <id>`)).description(description)
    if (direction !== 'activate')
      command.option('--yes', 'do it even if chunks fall below their floor, or puts are refused')
    return command
      .addHelpText('after', examples(...lines))
      .action((id: string, flags: NodeFlags) =>
        runWithStore(surroundings, flags, (run) => direct(run, direction, id, flags)),
      )
  }
  add(
    'maintenance',
    'the node will be away for a while: its copies are not made elsewhere meanwhile',
    'holdfast node maintenance s1 --for 30m',
  ).option('--for <time>', 'ends by itself after this (default: 30m, at most 168h)')
  add('activate', 'end maintenance or draining, or take a removed node back', 'holdfast node activate s1')
  add('drain', 'move every copy to other nodes; it serves on meanwhile', 'holdfast node drain s1')
  add(
    'remove',
    'the node, or one disk of it, is gone for good',
    'holdfast node remove s1            # after it was drained, or died',
    'holdfast node remove s1 --disk 4   # a disk that was replaced',
  ).option('--disk <number>', 'only this disk, which must not be in use')
}
