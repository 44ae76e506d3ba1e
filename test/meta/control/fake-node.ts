/**
 * A fake storage node for the controllers. It attaches, reports and executes commands, and can lose or corrupt chunks.
 * Messages pass through the real codecs.
 */

import { StoreError } from '../../../src/model/errors.ts'
import type { NodeStream } from '../../../src/meta/control/nodes/orders.ts'
import { digestsOf, treeOf } from '../../../src/sim/cluster/agent.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { nodeMethods } from '../../../src/wire/methods.ts'
import type { ManualClock } from '../../support/fakes/manual-clock.ts'
import type { DatedMark } from '../../../src/model/history/mark.ts'

type Message = holdfast.v1.NodeMessage.$Properties
type Order = holdfast.v1.MetaOrder

const gib = 2 ** 30

export function hex(number: number): string {
  return number.toString(16).padStart(32, '0')
}

/** One end of a stream whose other end is a fake node. */
class ServerEnd {
  closed = false
  deliver: (message: holdfast.v1.NodeMessage) => void = () => undefined
  over: (error: StoreError | undefined) => void = () => undefined
  #paused = false
  #held: holdfast.v1.NodeMessage[] = []
  readonly #toNode: (order: Order) => void
  readonly #endNode: (error: StoreError | undefined) => void

  constructor(toNode: (order: Order) => void, endNode: (error: StoreError | undefined) => void) {
    this.#toNode = toNode
    this.#endNode = endNode
  }

  stream(): NodeStream {
    return {
      send: (message) => {
        const bytes = nodeMethods.attach.encodeReply(message)
        queueMicrotask(() => {
          if (!this.closed) this.#toNode(nodeMethods.attach.decodeReply(bytes))
        })
        return true
      },
      end: () => this.close(undefined),
      destroy: (error) => this.close(error),
      pause: () => {
        this.#paused = true
      },
      traffic: () => ({ receivedBytes: 0, queuedBytes: 0 }),
      resume: () => {
        this.#paused = false
        for (const message of this.#held.splice(0)) this.#deliver(message)
      },
      onMessage: (handler) => {
        this.deliver = handler
      },
      onDrain: () => undefined,
      onEnd: () => undefined,
      onClose: (handler) => {
        this.over = handler
      },
    }
  }

  receive(message: Message): void {
    const bytes = nodeMethods.attach.encodeRequest(message)
    queueMicrotask(() => {
      if (!this.closed) this.#deliver(nodeMethods.attach.decodeRequest(bytes))
    })
  }

  /** Messages that arrive while the stream is paused are queued in order. */
  #deliver(message: holdfast.v1.NodeMessage): void {
    if (this.#paused) this.#held.push(message)
    else this.deliver(message)
  }

  close(error: StoreError | undefined): void {
    if (this.closed) return
    this.closed = true
    queueMicrotask(() => {
      this.over(error)
      this.#endNode(error)
    })
  }
}

/** The part of the test world that a node uses. */
interface NodeEnvironment {
  readonly clock: ManualClock
  readonly nodes: readonly FakeNode[]
  /** Chunks in the order in which they were copied. */
  readonly copied: number[]
  /** Passes a node's stream to the leader. */
  accept(stream: NodeStream): void
}

/** A storage node with one disk. */
export class FakeNode {
  readonly id: string
  readonly zone: string
  diskId: string
  /** Chunks on its disk: intact, corrupt, quarantined, or with different content under the same id. */
  readonly chunks = new Map<number, 'good' | 'bad' | 'quarantined' | 'other'>()
  /** Received commands, oldest first, in a short notation. */
  readonly orders: string[] = []
  readonly terms: number[] = []
  /** The first unallocated chunk id, as last reported by the leader. */
  idsEnd = 0
  /** The deadline of each copy command. */
  readonly copyDeadlines: number[] = []
  incarnation: string
  clusterId = ''
  termSeen = 0
  mark: DatedMark | undefined
  versionMax = 2
  freeForNewBytes = 99 * gib
  capacityBytes = 100 * gib
  usedBytes = gib
  /** Bytes of live chunks. 0 simulates an older version, which does not report them. */
  liveBytes = 0
  /** The disk health that it reports. */
  state = 'ok'
  reason = ''
  /** Its index is damaged. */
  restartRepairs = false
  /** Null: the node is too old to report it. */
  holdsRemovedFiles: boolean | null = false
  sinceSuccessMs = 0
  syncUs = 1000
  drive: Pick<holdfast.v1.DiskReport.$Properties, 'path' | 'serial' | 'smart' | 'smartReason'> = {}
  faults: { path: string; reason: string }[] = []
  /** False while some of its directories are still being opened. */
  complete = true
  /** It says that a disk which it has not registered is being opened. */
  opening = false
  /** Client load since the last heartbeat. Undefined simulates an older version. */
  clients: holdfast.v1.ClientLoad.$Properties | undefined
  /** The next registration names a second disk, made of an empty directory. */
  blankDiskId: string | undefined
  /** The result of its health command, if it has one. */
  check: holdfast.v1.NodeCheck.$Properties | undefined
  /** The node is unreachable, although it can reach the leader. */
  unreachable = false
  /** What it advertises; by default the address at which it listens. */
  addresses: string[] | undefined
  /** Empty, as from an older node, unless a test sets them. */
  machine = ''
  filesystem = ''
  driveId = ''
  machineReport: holdfast.v1.MachineReport.$Properties | undefined
  /** Error code for copy commands. Empty means success. */
  copyCode = ''
  alive = false
  /** Accepts commands and never answers. */
  mute = false
  /** Its scrub report. Undefined simulates an older version, which has no scrub command either. */
  scrub: holdfast.v1.ScrubReport.$Properties | undefined
  /** How often its disk lost chunks that it cannot identify. */
  unnamedLosses = 0
  /** Stays attached and sends no heartbeats. */
  silent = false
  /** How long its next registrations are in flight. */
  registerMs = 0
  /** Registrations since the process started. Undefined simulates an older version. */
  registrations: number | undefined = 0
  /** Delay before it reports its chunks. */
  reportDelayMs = 0
  /** Ids in a page of a report. */
  pageIds = 4096
  /** False simulates an older version, which lists all ids. */
  digests = true
  /** Error code for report commands. Empty means success. */
  indexCode = ''
  /** False simulates an older version, which does not report the source of a copy. */
  reportsSource = true
  /** If true, it salvages a chunk from quarantined replicas that are corrupt in different blocks. */
  salvages = false
  /** How long it takes to copy. */
  copyMs = 0
  /** Delay before it answers a finished copy. */
  copyAnswerMs = 0
  /** Delay before it answers a check or verify. */
  checkAnswerMs = 0
  /** How long it takes to delete. */
  deleteMs = 0
  disk = 0
  generation = 0
  ended: StoreError | undefined
  corrupt: { chunk: number; disk: number; finding: string }[] = []
  readonly #around: NodeEnvironment
  #end: ServerEnd | undefined
  #sequence = 0

  constructor(around: NodeEnvironment, number: number, zone: string) {
    this.#around = around
    this.id = `s${number}`
    this.zone = zone
    this.diskId = hex(0xd000 + number)
    this.incarnation = hex(number)
  }

  get attached(): boolean {
    return this.#end !== undefined
  }

  /** Ids that it lists. */
  get #held(): number[] {
    return [...this.chunks].flatMap(([id, bytes]) => (bytes === 'quarantined' ? [] : [id]))
  }

  /** Starts the process (a new incarnation) and attaches. */
  restart(): void {
    this.incarnation = hex(Number.parseInt(this.incarnation, 16) + 0x100)
    this.attach()
  }

  attach(): void {
    this.alive = true
    const end = new ServerEnd(
      (order) => this.#order(order, end),
      (error) => {
        this.ended = error
        if (this.#end === end) this.#end = undefined
      },
    )
    const blank = { ...this.#report(), id: this.blankDiskId ?? '', chunks: 0, chunkIdMax: 0, blank: true }
    this.#around.accept(end.stream())
    if (this.registrations !== undefined) this.registrations++
    const message = {
      register: {
        node: this.id,
        clusterId: this.clusterId,
        addresses: this.addresses ?? [`${this.id}:1`],
        zone: this.zone,
        ...(this.machineReport && { machine: this.machineReport }),
        incarnation: this.incarnation,
        disks: [this.#report(), ...(this.blankDiskId === undefined ? [] : [blank])],
        termSeen: this.termSeen,
        versionMax: this.versionMax,
        sequence: this.registrations ?? 0,
      },
    }
    if (this.registerMs > 0) this.#around.clock.after(this.registerMs, () => end.receive(message))
    else end.receive(message)
    this.#end = end
  }

  /** Replaces its disk with an empty one. */
  swapDisk(): void {
    this.diskId = hex(Number.parseInt(this.diskId, 16) + 0x1_0000)
    this.chunks.clear()
  }

  /** kill -9. */
  kill(): void {
    this.alive = false
    this.#end?.close(new StoreError('UNAVAILABLE', 'connection reset'))
    this.#end = undefined
  }

  /** Shuts down gracefully. */
  leave(): void {
    this.#end?.receive({ goodbye: {} })
    queueMicrotask(() => this.kill())
  }

  /** The stream breaks, the process lives. */
  cut(): void {
    this.#end?.close(new StoreError('UNAVAILABLE', 'connection reset'))
    this.#end = undefined
  }

  /** Sends heartbeats again. */
  wake(): void {
    this.silent = false
    if (this.#end !== undefined) this.#beat(this.#end)
  }

  #report(): holdfast.v1.DiskReport.$Properties {
    return {
      ...this.drive,
      id: this.diskId,
      state: this.state,
      reason: this.reason,
      sinceSuccessMs: this.sinceSuccessMs,
      restartMends: this.restartRepairs,
      holdsRemovedFiles: this.holdsRemovedFiles,
      syncUs: this.syncUs,
      capacityBytes: this.capacityBytes,
      usedBytes: this.usedBytes,
      liveBytes: this.liveBytes,
      filesystem: this.filesystem,
      driveId: this.driveId,
      freeForNewBytes: this.freeForNewBytes,
      chunks: this.chunks.size,
      chunkIdMax: Math.max(0, ...this.chunks.keys()),
      clean: true,
      rebuilt: false,
      ...(this.mark && { mark: this.mark }),
      unnamedLosses: this.unnamedLosses,
      ...(this.scrub === undefined ? {} : { scrub: this.scrub }),
    }
  }

  #beat(end: ServerEnd): void {
    if (this.#end !== end || end.closed || this.silent) return
    const { corrupt, faults, complete, clients } = this
    const heartbeat = {
      sequence: ++this.#sequence,
      disks: [this.#report()],
      corrupt,
      faults,
      complete,
      opening: this.opening,
    }
    const more = { ...(clients === undefined ? {} : { clients }), ...(this.check ? { check: this.check } : {}) }
    end.receive({ heartbeat: { ...heartbeat, ...more, machine: this.machine } })
    this.#around.clock.after(500, () => this.#beat(end))
  }

  #order(order: Order, end: ServerEnd): void {
    if (order.beat) {
      if (order.beat.mark || order.beat.clearsMark) this.mark = order.beat.mark ?? undefined
      if (order.beat.sequence === 0) return
      this.corrupt = []
      this.idsEnd = order.beat.idsEnd ?? 0
      return
    }
    if (order.registered) {
      this.disk = order.registered.disks[0]?.number ?? 0
      this.generation = order.registered.disks[0]?.generation ?? 0
      this.#beat(end)
      return
    }
    this.terms.push(order.term)
    if (order.copy) this.copyDeadlines.push(order.deadlineMs)
    this.#note(order)
    if (this.mute) return
    if (order.reportRange && this.indexCode === '') {
      const { from, to } = order.reportRange
      const held = this.#held.filter((id) => id >= from && id < to).sort((a, b) => a - b)
      const send = (): void => {
        for (let at = 0; at === 0 || at < held.length; at += this.pageIds) {
          const ids = held.slice(at, at + this.pageIds)
          const until = held[at + this.pageIds] ?? to
          end.receive({ report: { order: order.order, disk: this.disk, ids, until } })
        }
      }
      if (this.reportDelayMs > 0 && !this.digests) this.#around.clock.after(this.reportDelayMs, send)
      else send()
      return
    }
    if ((order.digestIds ?? order.readDigests) && this.digests && this.indexCode === '') {
      const found = order.readDigests ? treeOf(this.#held, order.readDigests) : { digests: digestsOf(this.#held) }
      const send = (): void => end.receive({ result: { order: order.order, generation: this.generation, ...found } })
      if (this.reportDelayMs > 0) this.#around.clock.after(this.reportDelayMs, send)
      else send()
      return
    }
    const takesMs = order.delete ? this.deleteMs : order.copy ? this.copyMs : 0
    if (takesMs === 0) {
      this.#answer(order, end)
      return
    }
    const { incarnation } = this
    this.#around.clock.after(takesMs, () => {
      // A process that was killed meanwhile does nothing more.
      if (this.alive && this.incarnation === incarnation) this.#answer(order, end)
    })
  }

  #answer(order: Order, end: ServerEnd): void {
    const { code, ids, source = 0 } = this.#carryOut(order)
    const quarantined = order.check ? ids.filter((id) => this.chunks.get(id) === 'quarantined') : []
    const told = this.reportsSource ? { source } : {}
    const { generation } = this
    const result = { order: order.order, code, message: code, generation, ids, quarantined, bytes: 0, ...told }
    const delayMs = order.copy ? this.copyAnswerMs : (order.verify ?? order.check) ? this.checkAnswerMs : 0
    if (delayMs > 0) this.#around.clock.after(delayMs, () => end.receive({ result }))
    else end.receive({ result })
  }

  #note(order: Order): void {
    if (order.copy) this.orders.push(`copy ${order.copy.chunk}${order.copy.replace ? ' replace' : ''}`)
    else if (order.combine) this.orders.push(`combine ${order.combine.members[order.combine.position]?.chunk}`)
    else if (order.verify) this.orders.push(`verify ${order.verify.ids.join(' ')}`)
    else if (order.check) this.orders.push(`check ${order.check.ids.join(' ')}`)
    else if (order.delete) this.orders.push(`delete ${order.delete.ids.join(' ')}`)
    else if (order.digestIds) this.orders.push('digest')
    else if (order.readDigests) this.orders.push(`tree ${order.readDigests.level}`)
    else if (order.reportRange) this.orders.push(`report ${order.reportRange.from}`)
    else if (order.scrub) this.orders.push(`scrub ${order.scrub.action}`)
  }

  /** Succeeds if k members have an intact source on a running node. Returns the error code. */
  #rebuild({ members, dataMembers, position }: NonNullable<Order['combine']>): string {
    const intact = members.filter(({ chunk, sources }) =>
      sources.some(({ node }) =>
        this.#around.nodes.some(({ id, alive, chunks }) => id === node && alive && chunks.get(chunk) === 'good'),
      ),
    )
    if (intact.length < dataMembers) return 'UNAVAILABLE'
    this.chunks.set(members[position]?.chunk ?? 0, 'good')
    return ''
  }

  #carryOut(order: Order): { code: string; ids: number[]; source?: number } {
    if (order.copy && this.copyCode !== '') return { code: this.copyCode, ids: [] }
    const { check, verify } = order
    if (this.indexCode !== '' && (order.digestIds ?? order.readDigests ?? order.reportRange))
      return { code: this.indexCode, ids: [] }
    if (order.digestIds ?? order.readDigests) return { code: 'INCOMPATIBLE_VERSION', ids: [] }
    if (order.scrub) return { code: this.scrub === undefined ? 'INCOMPATIBLE_VERSION' : '', ids: [] }
    const isOther = (id: number, root?: Uint8Array): boolean => this.chunks.get(id) === 'other' && root?.length === 8
    if (check) {
      const held = new Set(this.#held)
      return { code: '', ids: check.ids.filter((id, i) => !held.has(id) || isOther(id, check.roots[i])) }
    }
    if (verify) {
      // The node's own checksums always match its content.
      const bad = (id: number, i: number): boolean => {
        const held = this.chunks.get(id)
        return held === undefined || held === 'bad' || held === 'quarantined' || isOther(id, verify.roots[i])
      }
      return { code: '', ids: verify.ids.filter(bad) }
    }
    if (order.delete) {
      if (order.delete.generation !== this.generation) return { code: 'FENCED', ids: [] }
      for (const id of order.delete.ids) this.chunks.delete(id)
      return { code: '', ids: [] }
    }
    if (order.combine) return { code: this.#rebuild(order.combine), ids: [] }
    if (!order.copy) return { code: 'INTERNAL', ids: [] }
    const { chunk, replace, sources } = order.copy
    const alive = sources.filter(({ node }) => this.#around.nodes.some(({ id, alive: lives }) => id === node && lives))
    const good = alive.findIndex(
      ({ node }) => this.#around.nodes.find(({ id }) => id === node)?.chunks.get(chunk) === 'good',
    )
    if (good < 0 && this.salvages && alive.length > 1) {
      this.chunks.set(chunk, 'good')
      return { code: '', ids: alive.map(({ disk }) => disk) }
    }
    if (good < 0) return { code: alive.length === 0 ? 'UNAVAILABLE' : 'CORRUPT', ids: [] }
    if (['bad', 'other'].includes(this.chunks.get(chunk) ?? '') && !replace) return { code: 'CONFLICT', ids: [] }
    this.chunks.set(chunk, 'good')
    this.#around.copied.push(chunk)
    return { code: '', ids: alive.slice(0, good).map(({ disk }) => disk), source: alive[good]?.disk ?? 0 }
  }
}
