/** The calls of `store.admin.rescue`. */

import { rescueOutcomes, type RescueProof, type RescueRun, type RescueStatus } from '../../model/rescue/rescue.ts'
import type { Clock } from '../../ports/clock.ts'
import type { holdfast } from '../../wire/messages.ts'
import { forLongWork } from '../call/long-work.ts'
import { pick } from '../call/required-fields.ts'
import { sleep, within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { RescueAdmin } from './types.ts'

const waitMs = 1000

function proofOf(proof: holdfast.v1.RescueProof.$Properties): RescueProof {
  const { objects = 0, heldObjects = 0, readBytes = 0, metadataMs = 0, filesMs = 0 } = proof
  return { objects, heldObjects, readBytes, metadataMs, filesMs }
}

function runOf({
  machine = '',
  number = 0,
  endedMs = 0,
  ageMs = 0,
  report,
}: holdfast.v1.RescueRun.$Properties): RescueRun {
  const outcome = rescueOutcomes.find((name) => name === report?.outcome) ?? 'failed'
  const proof = report?.proof ? proofOf(report.proof) : null
  return { machine, number, endedMs, ageMs, outcome, cause: report?.cause ?? '', proof }
}

export function rescueStatusOf({ proven, runs, running }: holdfast.v1.RescueStatus.$Properties): RescueStatus {
  return { proven: proven ? runOf(proven) : null, runs: runs?.map(runOf) ?? [], running: running || null }
}

export function createRescueAdmin(clock: Clock, meta: MetaCaller): RescueAdmin {
  return {
    rehearse: ({ machine = '', onRequested, ...limits } = {}) =>
      within(clock, limits, 'rehearse an export', async (signal) => {
        checkText(machine, 'the machine')
        const patient = forLongWork(clock, meta)
        const turn = pick(
          await meta.call('directRescue', { step: 'request', machine }, { signal }),
          'machine',
          'number',
        )
        onRequested?.(turn.machine)
        for (;;) {
          await sleep(clock, waitMs, signal)
          const { rescue } = await patient.call('status', {}, { signal })
          const run = rescue?.runs?.map(runOf).find((one) => one.machine === turn.machine && one.number >= turn.number)
          if (run !== undefined) return run
          // A new leader does not know the request.
          await patient.call('directRescue', { step: 'request', ...turn }, { signal })
        }
      }),
    poll: (machine, limits = {}) =>
      within(clock, limits, 'ask for a rehearsal', async (signal) => {
        checkText(machine, 'the machine')
        const { number } = await meta.call('directRescue', { step: 'poll', machine }, { signal })
        return number === 0 ? null : { machine, number }
      }),
    report: ({ machine, number }, report, limits = {}) =>
      within(clock, limits, 'report a rehearsal', async (signal) => {
        checkText(machine, 'the machine')
        const step = report === undefined ? 'hold' : 'report'
        const { proof, ...verdict } = report ?? {}
        await meta.call(
          'directRescue',
          { step, machine, number, report: { ...verdict, ...(proof && { proof }) } },
          { signal },
        )
      }),
  }
}
