/** The leader's view of the witness machines: which are spares, and which are badly placed. */

import type { MachineRecord } from '../../core/meta/machines/schema.ts'
import type { HealthFinding } from '../../model/health-codes.ts'
import type { NodeId } from '../../model/ids.ts'
import { sharedHostText, spareText } from '../../model/members/witness-notes.ts'
import type { MetaPoints } from '../state/queries.ts'

type Points = Pick<MetaPoints, 'machines' | 'node'>

const roundTripMsMax = 50
/** The shortest of several round trips counts, because a busy host or a handshake lengthens single ones. */
const samplesKept = 3

/** Empty if the witness votes, or is about to. */
function spareReasonOf(machines: readonly MachineRecord[], witness: MachineRecord): string {
  if (witness.member !== undefined) return ''
  const servers = machines.filter(({ role }) => role === 'server').length
  if (servers < 2) return 'the cluster has one server. It votes as soon as a second one has joined'
  if (servers > 2) return `the cluster has ${servers} servers. It votes only beside exactly two`
  const other = machines.find(({ role, member }) => role === 'witness' && member !== undefined)
  return other === undefined ? '' : `the cluster uses one witness, and has ${other.name}`
}

function serverOnHost(points: Points, boot: string): string {
  const isThere = (id: NodeId): boolean => boot !== '' && points.node(id)?.machineReport?.boot === boot
  return points.machines().find(({ role, storageIds }) => role === 'server' && storageIds.some(isThere))?.name ?? ''
}

/** For the assignment of a witness whose kernel has the id `boot`. */
export function witnessStanding(
  points: Points,
  witness: MachineRecord,
  boot: string,
): { readonly spareReason: string; readonly sharesHostWith: string } {
  return { spareReason: spareReasonOf(points.machines(), witness), sharesHostWith: serverOnHost(points, boot) }
}

export class WitnessReports {
  readonly #points: Points
  /** By machine. */
  readonly #reports = new Map<string, { boot: string; roundTripsMs: number[] }>()

  constructor(points: Points) {
    this.#points = points
  }

  get #witnesses(): MachineRecord[] {
    return this.#points.machines().filter(({ role }) => role === 'witness')
  }

  /** Call it for each check-in of a witness. */
  heard(name: string, boot: string): void {
    const names = this.#witnesses.map((one) => one.name)
    for (const known of this.#reports.keys()) if (!names.includes(known)) this.#reports.delete(known)
    this.#reports.set(name, { roundTripsMs: [], ...this.#reports.get(name), boot: boot.slice(0, 64) })
  }

  /** The member `id` has answered a Hello. */
  answered(id: NodeId, roundTripMs: number): void {
    const report = this.#reports.get(this.#witnesses.find(({ member }) => member?.id === id)?.name ?? '')
    if (report !== undefined) report.roundTripsMs = [...report.roundTripsMs, roundTripMs].slice(-samplesKept)
  }

  notices(): HealthFinding[] {
    return this.#witnesses.flatMap((witness) => {
      const { name, member } = witness
      const { boot = '', roundTripsMs = [] } = this.#reports.get(name) ?? {}
      const { spareReason, sharesHostWith } = witnessStanding(this.#points, witness, boot)
      const roundTripMs = member !== undefined && roundTripsMs.length === samplesKept ? Math.min(...roundTripsMs) : 0
      const notice = (code: HealthFinding['code'], summary: string): HealthFinding => ({
        code,
        severity: 'notice',
        summary,
      })
      const slow = `a round trip to witness ${name} takes ${Math.round(roundTripMs)} ms, and while a server is down each request waits for it: choose a machine within ${roundTripMsMax} ms`
      return [
        ...(sharesHostWith === '' ? [] : [notice('WITNESS_SHARES_HOST', sharedHostText(name, sharesHostWith))]),
        ...(roundTripMs > roundTripMsMax ? [notice('WITNESS_SLOW', slow)] : []),
        ...(spareReason === '' ? [] : [notice('WITNESS_SPARE', spareText(name, spareReason))]),
      ]
    })
  }
}
