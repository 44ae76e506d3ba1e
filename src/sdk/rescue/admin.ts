/** The calls of `store.admin.rescue`. */

import { isStoreError } from '../../model/errors.ts'
import {
  rescueOutcomes,
  type RescueProof,
  type RescueRun,
  type RescueStatus,
  type RescueTurn,
} from '../../model/rescue/rescue.ts'
import type { Clock } from '../../ports/clock.ts'
import type { holdfast } from '../../wire/messages.ts'
import { forLongWork, patienceMs } from '../call/long-work.ts'
import { pick } from '../call/required-fields.ts'
import { sleep, within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { metaTimesDefault } from '../meta/session.ts'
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

/** The leader itself has answered, so another meta node would not help. */
function isSilent(error: unknown): boolean {
  return isStoreError(error) && error.details.reason === 'machine-silent'
}

function endOf({ machine, number }: RescueTurn): (run: RescueRun) => boolean {
  return (run) => run.machine === machine && run.number >= number
}

export function createRescueAdmin(clock: Clock, meta: MetaCaller): RescueAdmin {
  return {
    rehearse: ({ machine = '', onRequested, ...limits } = {}) =>
      within(clock, limits, 'rehearse an export', async (signal) => {
        checkText(machine, 'the machine')
        const patient = forLongWork(clock, meta)
        const startMs = clock.monotonicMs()
        let heardMs = startMs
        let turn: RescueTurn | undefined
        for (;;) {
          try {
            // The request is repeated, because a new leader does not know it.
            const request = { step: 'request', machine, ...turn }
            const reply = await patient.call('directRescue', request, { signal, final: isSilent })
            if (turn === undefined) onRequested?.(reply.machine)
            turn ??= pick(reply, 'machine', 'number')
            heardMs = clock.monotonicMs()
          } catch (error) {
            const limitMs = metaTimesDefault.retryMs + patienceMs(heardMs - startMs)
            if (!isSilent(error) || clock.monotonicMs() - heardMs >= limitMs) throw error
            if (machine === '') turn = undefined
          }
          await sleep(clock, waitMs, signal)
          if (turn === undefined) continue
          const { rescue } = await patient.call('status', {}, { signal })
          const run = rescue?.runs?.map(runOf).find(endOf(turn))
          if (run !== undefined) return run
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
