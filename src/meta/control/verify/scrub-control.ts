/**
 * The leader's side of scrubbing: progress from heartbeats, start, pause and resume commands, and the findings.
 *
 * A new leader relearns the progress from heartbeats. Findings are committed state (a ring of the newest), but the
 * source of each repair is known only within one term.
 */

import type { FindingRecord } from '../../../core/meta/schema/records.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import type { ScrubStatus } from '../../../model/disks/scrub.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { formerNodes, withStates } from './findings.ts'
import type { Session, Sessions } from '../nodes/sessions.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'

export const scrubActions = ['start', 'pause', 'resume'] as const
export type ScrubAction = (typeof scrubActions)[number]

type ScrubReply = Required<holdfast.v1.ScrubStatusReply.$Properties>

const findingsMax = 256
/** Maximum number of repair sources remembered. */
const sourcesMax = 1024
/** Short, because the node only records the command. */
const orderMs = 5000

function keyOf({ chunk, disk, foundMs }: FindingRecord): string {
  return `${chunk}/${disk}/${foundMs}`
}

export class ScrubControl {
  readonly #context: LeaderContext
  readonly #sessions: Sessions
  readonly #topology: Topology
  readonly #reports = new Map<DiskNumber, ScrubStatus>()
  /** Keyed by finding, since a chunk can be repaired more than once. */
  readonly #sources = new Map<string, NodeId>()
  /** The former nodes of forgotten disks with findings. Empty string if unknown. */
  #former: ReadonlyMap<DiskNumber, NodeId> = new Map()

  constructor(context: LeaderContext, sessions: Sessions, topology: Topology) {
    this.#context = context
    this.#sessions = sessions
    this.#topology = topology
  }

  reported(disk: DiskNumber, facts: ScrubStatus | undefined): void {
    if (facts === undefined) this.#reports.delete(disk)
    else this.#reports.set(disk, facts)
  }

  /** Drops the reports of a node that detached. */
  lost(session: Session): void {
    for (const { number } of session.disks) this.#reports.delete(number)
  }

  /** Records the repair source for the chunk's newest finding on each of `disks`. `source` is 0 if unknown. */
  repaired(chunk: ChunkId, disks: readonly DiskNumber[], source: DiskNumber): void {
    const node = this.#topology.nodeOf(source)?.id
    if (node === undefined || disks.length === 0) return
    this.#context.run('record the source of a repair', async () => {
      const findings = (await this.#context.queries.findings()).sort((a, b) => b.foundMs - a.foundMs)
      for (const disk of disks) {
        const finding = findings.find((one) => one.chunk === chunk && one.disk === disk)
        // The source was intact when read, so its finding came later.
        if (finding === undefined || disk === source) continue
        this.#sources.set(keyOf(finding), node)
        const oldest = this.#sources.keys().next().value
        if (this.#sources.size > sourcesMax && oldest !== undefined) this.#sources.delete(oldest)
      }
    })
  }

  /** Per-disk reports and their totals, without findings. */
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

  /** Like `summary`, plus the findings and their all-time count. */
  async status(): Promise<ScrubReply> {
    const applied = await this.#context.queries.applied()
    const findings = await this.#context.queries.findings()
    findings.sort((a, b) => b.foundMs - a.foundMs || a.chunk - b.chunk)
    const nodes = await this.nodesOf(findings)
    const listed = await this.#judge(findings.slice(0, findingsMax), nodes)
    const open = listed.filter(({ state }) => state === 'quarantined').length
    return { ...this.summary(), found: applied?.findings ?? 0, open, findings: listed }
  }

  /** The current or former node of each finding's disk. Pass all retained findings. */
  async nodesOf(findings: readonly FindingRecord[]): Promise<ReadonlyMap<DiskNumber, NodeId>> {
    const nodes = new Map<DiskNumber, NodeId>()
    const gone = new Set<DiskNumber>()
    for (const { disk } of findings) {
      const node = this.#topology.nodeOf(disk)?.id
      if (node === undefined) gone.add(disk)
      else nodes.set(disk, node)
    }
    if ([...gone].some((disk) => !this.#former.has(disk))) {
      const former = await formerNodes(this.#context.queries, gone)
      this.#former = new Map([...gone].map((disk) => [disk, former.get(disk) ?? '']))
    }
    for (const disk of gone) nodes.set(disk, this.#former.get(disk) ?? '')
    return nodes
  }

  async #judge(
    findings: readonly FindingRecord[],
    nodes: ReadonlyMap<DiskNumber, NodeId>,
  ): Promise<holdfast.v1.ScrubFinding.$Properties[]> {
    const judged = await withStates(this.#context.queries, findings)
    return judged.map(({ finding, state }) => {
      const source = finding.repaired ? (this.#sources.get(keyOf(finding)) ?? '') : ''
      const node = nodes.get(finding.disk) ?? ''
      // A repaired finding stays repaired if its chunk is deleted later.
      return { finding: { ...finding, node }, state: source === '' ? state : 'repaired', source }
    })
  }

  /** Sends the action to one node, or to all attached nodes if `node` is empty. Throws NOT_FOUND if none matches. */
  async run(action: ScrubAction, node: NodeId): Promise<{ disks: number; refused: string[] }> {
    const asked = this.#sessions.all().filter((session) => node === '' || session.node === node)
    if (asked.length === 0) {
      const who = node === '' ? 'no storage node is attached' : `storage node ${node} is not attached`
      throw new StoreError('NOT_FOUND', `${action} the scrub: ${who}: "holdfast node ls" lists them`)
    }
    const refused: string[] = []
    let disks = 0
    const give = async (session: Session, disk: DiskNumber): Promise<void> => {
      try {
        await session.orders.send({ scrub: { disk, action } }, orderMs)
        disks++
      } catch (error) {
        this.#context.check()
        refused.push(`${session.node}, disk ${disk}: ${asStoreError(error, `${action} the scrub`).message}`)
      }
    }
    await Promise.all(asked.flatMap((session) => session.disks.map(({ number }) => give(session, number))))
    return { disks, refused: refused.sort() }
  }
}
