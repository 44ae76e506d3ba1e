/** The call by which operators request the rehearsal of an export, and members get their turns. */

import { StoreError } from '../../../model/errors.ts'
import { rescueLimits, rescueOutcomes, type RescueReport, rescueVersion } from '../../../model/rescue/rescue.ts'
import { nameOf, safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { HandlerDeps, MetaCalls } from '../../rpc/deps.ts'
import { requireVersion } from '../../rpc/proposals.ts'
import { requireLeader } from '../../rpc/propose.ts'

function reportOf(report: holdfast.v1.RescueReport.$Properties | null | undefined): RescueReport {
  const outcome = nameOf(report?.outcome ?? '', rescueOutcomes, 'outcome')
  const proof = report?.proof
  if (outcome !== 'passed')
    return { outcome, cause: (report?.cause ?? '').slice(0, rescueLimits.causeCharsMax).toWellFormed(), proof: null }
  if (!proof) throw new StoreError('INVALID_ARGUMENT', 'field proof is missing')
  return {
    outcome,
    cause: '',
    proof: {
      objects: safeCounter(proof.objects ?? 0, 'objects'),
      heldObjects: safeCounter(proof.heldObjects ?? 0, 'held_objects', proof.objects ?? 0),
      readBytes: safeCounter(proof.readBytes ?? 0, 'read_bytes'),
      metadataMs: safeCounter(proof.metadataMs ?? 0, 'metadata_ms'),
      filesMs: safeCounter(proof.filesMs ?? 0, 'files_ms'),
    },
  }
}

export function createRescueCalls(deps: HandlerDeps): Pick<MetaCalls, 'directRescue'> {
  return {
    directRescue: async (request, _ticket, caller) => {
      const step = nameOf(request.step, ['request', 'poll', 'hold', 'report'], 'step')
      if (step !== 'request' && caller.principal.kind === 'user')
        throw new StoreError('PERMISSION_DENIED', 'only a machine of the cluster reports its rehearsals')
      const turn = { machine: request.machine, number: safeCounter(request.number, 'number') }
      const report = step === 'report' ? reportOf(request.report) : undefined
      requireLeader(deps)
      const { claims, repair, context } = await caller.wait(deps.control.loadedLeader())
      requireVersion(rescueVersion, context.version)
      const { rescue } = claims
      if (step === 'request') return rescue.request(turn)
      if (step === 'poll') return { ...turn, number: await rescue.poll(turn.machine, !repair.isClear) }
      if (report === undefined) rescue.hold(turn.machine)
      else await rescue.report(turn, report)
      return turn
    },
  }
}
