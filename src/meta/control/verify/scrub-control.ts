/**
 * The scrub of all disks, as the leader sees it: what nodes report of theirs with each heartbeat, orders to begin, pause or
 * go on, and the list of findings with what became of them.
 *
 * Kept in memory: a new leader has it again with the first heartbeats. Findings are committed state (a ring of the newest);
 * only where a repair came from is known to this term alone.
 */

import type { FindingRecord } from '../../../core/meta/schema/records.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import type { ScrubStatus } from '../../../model/scrub.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { formerNodes, judge } from './findings.ts'
import type { Session, Sessions } from '../nodes/sessions.ts'
import type { Term } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'

export const scrubActions = ['start', 'pause', 'resume'] as const
export type ScrubAction = (typeof scrubActions)[number]

type ScrubReply = Required<holdfast.v1.ScrubStatusReply.$Properties>

const findingsMax = 256
/** Repairs whose source is remembered. */
const sourcesMax = 1024
/** The node only notes it. */
const orderMs = 5000

function keyOf({ chunk, disk, foundMs }: FindingRecord): string {
  return `${chunk}/${disk}/${foundMs}`
}

export class ScrubControl {
  readonly #term: Term
  readonly #sessions: Sessions
  readonly #topology: Topology
  readonly #reports = new Map<DiskNumber, ScrubStatus>()
  /** By finding: a later repair of the same chunk is another one's. */
  readonly #sources = new Map<string, NodeId>()
  /** Of disks with findings that are forgotten: their nodes, empty where that is not known. */
  #former: ReadonlyMap<DiskNumber, NodeId> = new Map()

  constructor(term: Term, sessions: Sessions, topology: Topology) {
    this.#term = term
    this.#sessions = sessions
    this.#topology = topology
  }

  /** A node reported how the scrub of a disk stands. */
  reported(disk: DiskNumber, facts: ScrubStatus | undefined): void {
    if (facts === undefined) this.#reports.delete(disk)
    else this.#reports.set(disk, facts)
  }

  /** The node is away: what it said is out of date. */
  lost(session: Session): void {
    for (const { number } of session.disks) this.#reports.delete(number)
  }

  /** Replicas of the chunk on `disks`, whose newest findings are meant, were repaired from the disk `source`; 0: not known. */
  repaired(chunk: ChunkId, disks: readonly DiskNumber[], source: DiskNumber): void {
    const node = this.#topology.nodeOf(source)?.id
    if (node === undefined || disks.length === 0) return
    this.#term.run('note where a repair came from', async () => {
      const findings = (await this.#term.queries.findings()).sort((a, b) => b.foundMs - a.foundMs)
      for (const disk of disks) {
        const finding = findings.find((one) => one.chunk === chunk && one.disk === disk)
        // What was read from there was intact: its finding is a later one.
        if (finding === undefined || disk === source) continue
        this.#sources.set(keyOf(finding), node)
        const oldest = this.#sources.keys().next().value
        if (this.#sources.size > sourcesMax && oldest !== undefined) this.#sources.delete(oldest)
      }
    })
  }

  /** The disks that report, and sums over them; no findings. */
  summary(): ScrubReply {
    const disks = [...this.#reports]
      .map(([disk, report]) => ({ node: this.#topology.nodeOf(disk)?.id ?? '', disk, report }))
      .sort((a, b) => (a.node === b.node ? a.disk - b.disk : a.node < b.node ? -1 : 1))
    const reply = { scannedBytes: 0, totalBytes: 0, bytesPerSecond: 0, debtSeconds: 0 }
    for (const { report } of disks) {
      reply.scannedBytes += report.scannedBytes
      reply.totalBytes += report.totalBytes
      reply.bytesPerSecond += report.bytesPerSecond
      reply.debtSeconds = Math.max(reply.debtSeconds, report.debtSeconds)
    }
    const told = disks.map(({ node, disk, report }) => ({
      node,
      disk,
      report: { ...report, notes: [...report.notes] },
    }))
    return { ...reply, disks: told, found: 0, open: 0, findings: [], $unknowns: [] }
  }

  /** The same with the findings and how many there ever were. */
  async status(): Promise<ScrubReply> {
    const applied = await this.#term.queries.applied()
    const findings = await this.#term.queries.findings()
    findings.sort((a, b) => b.foundMs - a.foundMs || a.chunk - b.chunk)
    const nodes = await this.nodesOf(findings)
    const listed = await this.#judge(findings.slice(0, findingsMax), nodes)
    const open = listed.filter(({ state }) => state === 'quarantined').length
    return { ...this.summary(), found: applied?.findings ?? 0, open, findings: listed }
  }

  /** The nodes that have or had the disks. `findings`: all that are kept. */
  async nodesOf(findings: readonly FindingRecord[]): Promise<ReadonlyMap<DiskNumber, NodeId>> {
    const nodes = new Map<DiskNumber, NodeId>()
    const gone = new Set<DiskNumber>()
    for (const { disk } of findings) {
      const node = this.#topology.nodeOf(disk)?.id
      if (node === undefined) gone.add(disk)
      else nodes.set(disk, node)
    }
    if ([...gone].some((disk) => !this.#former.has(disk))) {
      const former = await formerNodes(this.#term.queries, gone)
      this.#former = new Map([...gone].map((disk) => [disk, former.get(disk) ?? '']))
    }
    for (const disk of gone) nodes.set(disk, this.#former.get(disk) ?? '')
    return nodes
  }

  /** What became of the findings. */
  async #judge(
    findings: readonly FindingRecord[],
    nodes: ReadonlyMap<DiskNumber, NodeId>,
  ): Promise<holdfast.v1.ScrubFinding.$Properties[]> {
    const judged = await judge(this.#term.queries, findings)
    return judged.map(({ finding, state }) => {
      const source = finding.repaired ? (this.#sources.get(keyOf(finding)) ?? '') : ''
      const node = nodes.get(finding.disk) ?? ''
      // What was repaired stays so when its chunk goes later.
      return { finding: { ...finding, node }, state: source === '' ? state : 'repaired', source }
    })
  }

  /** Directs the scrub of one node, or of all that are attached. NOT_FOUND for a node that is not. */
  async direct(action: ScrubAction, node: NodeId): Promise<{ disks: number; refused: string[] }> {
    const asked = this.#sessions.all().filter((session) => node === '' || session.node === node)
    if (asked.length === 0) {
      const who = node === '' ? 'no storage node is attached' : `storage node ${node} is not attached`
      throw new StoreError('NOT_FOUND', `${action} the scrub: ${who}: "holdfast node ls" lists them`)
    }
    const refused: string[] = []
    let disks = 0
    const give = async (session: Session, disk: DiskNumber): Promise<void> => {
      try {
        await session.orders.give({ scrub: { disk, action } }, orderMs)
        disks++
      } catch (error) {
        this.#term.check()
        refused.push(`${session.node}, disk ${disk}: ${asStoreError(error, `${action} the scrub`).message}`)
      }
    }
    await Promise.all(asked.flatMap((session) => session.disks.map(({ number }) => give(session, number))))
    return { disks, refused: refused.sort() }
  }
}
