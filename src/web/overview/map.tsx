/**
 * The machines of the cluster, each with its meta nodes, gateways, storage nodes and disks. In a large cluster, unhealthy
 * machines and nodes come first and the rest are only counted.
 */

import type { VNode } from 'preact'
import { plural, showBytes } from '../../cli/format.ts'
import type { LiveState } from '../../console/protocol.ts'
import { Panel, StatusIcon, showAgo, showShare, showSpan, type Tone } from '../labels.tsx'

type Status = NonNullable<LiveState['status']>
type Node = Status['nodes'][number]
type Disk = Node['disks'][number]
type Meta = Status['meta'][number]
type Gateway = Status['gateways'][number]

const machinesMax = 24
/** Maximum storage nodes on the page, and minimum shown per machine. */
const nodesMax = 60
const machineNodesMin = 4
const fullShare = 0.85

function showPlace(address: string, machine = ''): string {
  return machine === '' ? address : `${address} on ${machine}`
}

export function toneOf({ health, mode, reason, addressProblem, disks, faults }: Node): Tone {
  if (health === 'down') return mode === 'maintenance' ? 'busy' : 'bad'
  if (addressProblem !== '') return 'bad'
  if (health === 'suspected' || reason !== '' || faults.length > 0) return 'warn'
  if (disks.some(({ state, smart }) => state !== 'ok' || smart === 'failing')) return 'warn'
  return mode === 'active' && disks.every(({ reconciled }) => reconciled) ? 'good' : 'busy'
}

function DiskLine({ disk, up }: { readonly disk: Disk; readonly up: boolean }): VNode {
  const { id, number, state, reason, capacityBytes, usedBytes, freeForNewBytes, heard, reconciled } = disk
  const known = heard && capacityBytes > 0
  const share = !known ? 0 : Math.min(1, usedBytes / capacityBytes)
  const text = known
    ? `${showShare(share)} of ${showBytes(capacityBytes)}${disk.sharedWith > 0 ? ', shared' : ''}`
    : 'usage unknown'
  const isFull = known && (share > fullShare || freeForNewBytes === 0)
  const note =
    state === 'ok'
      ? reconciled || !up
        ? ''
        : 'back online, checking its data'
      : `${state}${reason === '' ? '' : `: ${reason}`}`
  const place = [disk.path, disk.serial && `serial ${disk.serial}`].filter(Boolean).join(', ')
  return (
    <li title={place || id}>
      <span class="disk">disk {number}</span>
      <span
        class={isFull ? 'fill full' : 'fill'}
        role="meter"
        aria-label={`disk ${number}, used`}
        aria-valuemin={0}
        aria-valuemax={100}
        aria-valuenow={Math.round(share * 100)}
        aria-valuetext={text}
      >
        <i style={{ width: `${share * 100}%` }} />
      </span>
      <span class="size">{text}</span>
      {(state !== 'ok' || disk.smart === 'failing') && place !== '' && <span class="why">{place}</span>}
      {disk.smart === 'failing' && <span class="why">failing: {disk.smartReason}</span>}
      {note !== '' && <span class="why">{note}</span>}
    </li>
  )
}

function StorageNode({ node, showsZone }: { readonly node: Node; readonly showsZone: boolean }): VNode {
  const { id, address, health, mode, silentMs, reason, disks, faults } = node
  const tone = toneOf(node)
  const state = mode === 'active' ? health : `${health}, ${mode}`
  return (
    <li class={`node ${tone}`}>
      <p>
        <StatusIcon tone={tone} />
        <span class="role">storage</span> <strong>{id}</strong> <span>{state}</span>
        {health !== 'up' && <span class="silent">silent for {showSpan(silentMs)}</span>}
        <span class="address">{showsZone ? `zone ${node.zone}, ${address}` : address}</span>
      </p>
      {reason !== '' && <p class="why">{reason}</p>}
      {node.addressProblem !== '' && <p class="why">{node.addressProblem}</p>}
      <ul>
        {disks.map((disk) => (
          <DiskLine key={disk.number} disk={disk} up={health !== 'down'} />
        ))}
        {faults.map(({ path, reason: why }) => (
          <li key={path} class="why">
            {path}: {why}
          </li>
        ))}
      </ul>
    </li>
  )
}

const order: readonly Tone[] = ['bad', 'warn', 'busy', 'good', 'none']

function metaTone({ reachable, logFault, lowSpace }: Pick<Meta, 'reachable' | 'logFault' | 'lowSpace'>): Tone {
  return !reachable || logFault ? 'bad' : lowSpace ? 'warn' : 'good'
}

const metaRoles: Readonly<Record<string, string>> = {
  leader: 'in charge',
  learner: 'catching up',
  witness: 'only votes',
}

function metaState({ logFault, reachable, role }: Pick<Meta, 'logFault' | 'reachable' | 'role'>): string {
  if (logFault) return 'cannot write'
  return reachable ? (metaRoles[role] ?? 'up') : 'unreachable'
}

function gatewayTone({ state }: Gateway): Tone {
  return state === 'up' ? 'good' : 'bad'
}

interface Machine {
  /** Empty for the processes that have not named theirs. */
  readonly name: string
  readonly meta: readonly Meta[]
  readonly nodes: readonly Node[]
  readonly gateways: readonly Gateway[]
  readonly tone: Tone
}

function machinesOf(status: Status): Machine[] {
  const byMachine = <T extends { readonly machine?: string }>(all: readonly T[]): Map<string, T[]> =>
    Map.groupBy(all, ({ machine }) => machine ?? '')
  const [metas, storage, served] = [byMachine(status.meta), byMachine(status.nodes), byMachine(status.gateways)]
  return [...new Set([...metas.keys(), ...storage.keys(), ...served.keys()])].sort().map((name) => {
    const [meta, nodes, gateways] = [metas.get(name) ?? [], storage.get(name) ?? [], served.get(name) ?? []]
    const tones = [...meta.map(metaTone), ...nodes.map(toneOf), ...gateways.map(gatewayTone)]
    return { name, meta, nodes, gateways, tone: order.find((tone) => tones.includes(tone)) ?? 'none' }
  })
}

/** All items in their order if there are at most `most`, and otherwise the worst. */
function worst<T>(items: readonly T[], most: number, tone: (item: T) => Tone): readonly T[] {
  if (items.length <= most) return items
  return items.toSorted((a, b) => order.indexOf(tone(a)) - order.indexOf(tone(b))).slice(0, most)
}

function Omitted({ count, noun }: { readonly count: number; readonly noun: string }): VNode | null {
  if (count <= 0) return null
  return (
    <p class="note">
      and {plural(count, `more ${noun}`)}, none in a worse state: <code>holdfast {noun} ls</code> lists all
    </p>
  )
}

interface ProcessProps {
  readonly tone: Tone
  readonly kind: string
  readonly id: string
  readonly state: string
  readonly address: string
  readonly why: string
}

function Process({ tone, kind, id, state, address, why }: ProcessProps): VNode {
  return (
    <li class={`node ${tone}`}>
      <p>
        <StatusIcon tone={tone} />
        <span class="role">{kind}</span> <strong>{id}</strong> <span>{state}</span>
        <span class="address">{address}</span>
      </p>
      {why !== '' && <p class="why">{why}</p>}
    </li>
  )
}

interface MachineProps {
  readonly machine: Machine
  /** Maximum storage nodes to show. */
  readonly most: number
  readonly nowMs: number
}

function MachineCard({ machine: { name, meta, nodes, gateways, tone }, most, nowMs }: MachineProps): VNode {
  const zones = [...new Set(nodes.map(({ zone }) => zone))]
  return (
    <section class="machine" aria-label={`machine ${name || 'unknown'}`}>
      <h3>
        <span>
          <StatusIcon tone={tone} /> {name || 'Machine unknown'}
        </span>
        {zones.length === 1 && <small>zone {zones[0]}</small>}
      </h3>
      <ul>
        {meta.map((one) => (
          <Process
            key={one.address}
            tone={metaTone(one)}
            kind="metadata"
            id={one.id}
            state={metaState(one)}
            address={one.address}
            why={one.lowSpace ? 'its disk is almost full' : ''}
          />
        ))}
        {gateways.map((one) => (
          <Process
            key={one.id}
            tone={gatewayTone(one)}
            kind="S3"
            id={one.id}
            state={one.state}
            address={one.address.replace(/^https?:\/\//, '')}
            why={one.state === 'up' ? '' : `${showAgo(one.sinceMs, nowMs)}: ${one.reason}`}
          />
        ))}
        {worst(nodes, most, toneOf).map((node) => (
          <StorageNode key={node.id} node={node} showsZone={zones.length > 1} />
        ))}
      </ul>
      <Omitted count={nodes.length - most} noun="node" />
    </section>
  )
}

export function MetaNodes({ meta }: { readonly meta: readonly Meta[] }): VNode {
  return (
    <ul class="metas">
      {meta.map(({ id, address, role, reachable, logFault, lowSpace, machine }) => (
        <li key={address}>
          <StatusIcon tone={metaTone({ reachable, logFault, lowSpace })} />
          <strong>{id}</strong> <span>{metaState({ logFault, reachable, role })}</span>
          {lowSpace && <span class="why">its disk is almost full</span>}
          {id !== address && <span class="address">{showPlace(address, machine)}</span>}
        </li>
      ))}
    </ul>
  )
}

export function MachineMap({ status, nowMs }: { readonly status: Status; readonly nowMs: number }): VNode {
  const machines = machinesOf(status)
  const most = Math.max(machineNodesMin, Math.floor(nodesMax / machines.length))
  const disks = status.nodes.reduce((sum, node) => sum + node.disks.length, 0)
  const zones = new Set(status.nodes.map(({ zone }) => zone)).size
  const named = machines.filter(({ name }) => name !== '').length
  return (
    <Panel
      title="Machines"
      note={`${plural(named, 'machine')}, ${plural(disks, 'disk')}, ${plural(zones, 'zone')}`}
      wide
    >
      {status.nodes.length === 0 && <p>No storage node has registered yet.</p>}
      <div class="machines">
        {worst(machines, machinesMax, ({ tone }) => tone).map((machine) => (
          <MachineCard key={machine.name} machine={machine} most={most} nowMs={nowMs} />
        ))}
      </div>
      <Omitted count={machines.length - machinesMax} noun="machine" />
    </Panel>
  )
}
