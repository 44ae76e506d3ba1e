/** Implements `store.admin.masterKey`. */

import { masterKeyBytes, masterKeyCheck, rotationPhases } from '../../model/access/key-ring.ts'
import { StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { nameOf } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { sleep, within } from '../call/scope.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { MasterKeyAdmin, MasterKeyStatus } from './types.ts'
import { forLongWork } from '../call/long-work.ts'
import { workOf } from '../../wire/task-reports.ts'

const pollMs = 500

function statusOf(reply: holdfast.v1.MasterKeyStatus): MasterKeyStatus {
  return {
    check: reply.check || null,
    phase: nameOf(reply.phase, rotationPhases, 'phase'),
    nextCheck: reply.nextCheck || null,
    waitingFor: reply.waitingFor.map(({ node, reason }) => ({ node, reason })),
    rewrapped: reply.rewrapped,
    ...(reply.progress && { progress: workOf(reply.progress) }),
    problem: reply.problem || null,
    rotatedMs: reply.rotatedMs || null,
    olderChecks: [...reply.olderChecks],
    retireMs: reply.retireMs || null,
    retiredChecks: [...reply.retiredChecks],
  }
}

export function createMasterKeyAdmin({ clock, crypto }: Env, meta: MetaCaller): MasterKeyAdmin {
  const simple =
    (call: 'getMasterKeyStatus' | 'cancelKeyRotation' | 'retireMasterKeys', doing: string): MasterKeyAdmin['status'] =>
    (options = {}) =>
      within(clock, options, doing, async (signal) => statusOf(await meta.call(call, {}, { signal })))
  return {
    status: simple('getMasterKeyStatus', 'read the status of the master key'),
    cancel: simple('cancelKeyRotation', 'cancel the rotation of the master key'),
    retire: simple('retireMasterKeys', 'retire the older master keys'),
    rotate: (key, options = {}) =>
      within(clock, options, 'rotate the master key', async (signal) => {
        if (!(key instanceof Uint8Array) || key.length !== masterKeyBytes) {
          throw new StoreError('INVALID_ARGUMENT', `a master key is a Uint8Array of ${masterKeyBytes} random bytes`)
        }
        if (crypto === undefined) throw new StoreError('INTERNAL', 'rotate the master key: this client cannot hash')
        const check = masterKeyCheck(crypto, key)
        let reply = await meta.call('getMasterKeyStatus', {}, { signal })
        // Nodes that only read their key files get the key from the operator, so it stays off the network.
        reply = await meta.call('rotateMasterKey', { check, ...(reply.canStore && { key }) }, { signal })
        const patient = forLongWork(clock, meta)
        for (;;) {
          if (![reply.check, reply.nextCheck, ...reply.olderChecks].includes(check)) {
            throw new StoreError('CONFLICT', 'the rotation was cancelled: the master key is unchanged')
          }
          const isDone = reply.nextCheck !== check && reply.phase !== 'rewrapping'
          if (isDone || options.wait === false) return statusOf(reply)
          options.onProgress?.(statusOf(reply))
          await sleep(clock, pollMs, signal)
          reply = await patient.call('getMasterKeyStatus', {}, { signal })
        }
      }),
  }
}
