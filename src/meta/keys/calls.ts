/** The admin calls for a rotation of the master key. */

import { checkNewMasterKey } from '../../core/meta/keys/execute.ts'
import { keyRingVersion, masterKeyBytes, masterKeyCheck } from '../../model/access/key-ring.ts'
import { StoreError } from '../../model/errors.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps, MetaCalls } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { proposeTo, requireLeader } from '../rpc/propose.ts'
import type { KeyRotation } from './rotation.ts'

type Calls = Pick<MetaCalls, 'getMasterKeyStatus' | 'rotateMasterKey' | 'cancelKeyRotation' | 'retireMasterKeys'>

export function createMasterKeyCalls(deps: HandlerDeps, barrier: (caller: Caller) => Promise<void>): Calls {
  const { machine, env } = deps
  const onLeader = async (caller: Caller): Promise<KeyRotation> => {
    requireLeader(deps)
    await barrier(caller)
    if (deps.rotation === undefined) throw new StoreError('UNAVAILABLE', 'this meta node has no key ring')
    return deps.rotation
  }
  return {
    getMasterKeyStatus: async (_request, _ticket, caller) => (await onLeader(caller)).status(),
    rotateMasterKey: async ({ check, key: sent }, _ticket, caller) => {
      const fits = sent.length === masterKeyBytes && env.security && masterKeyCheck(env.security.crypto, sent) === check
      if (!/^[0-9a-f]{16}$/.test(check) || (sent.length > 0 && !fits)) {
        throw new StoreError('INVALID_ARGUMENT', `give a master key of ${masterKeyBytes} bytes, and its check value`)
      }
      const key = fits ? Uint8Array.from(sent) : undefined
      const rotation = await onLeader(caller)
      requireVersion(keyRingVersion, machine.cluster()?.version)
      checkNewMasterKey(machine.points.access(), check)
      const fields = await rotation.prepare(check, key)
      if (fields.from !== check) {
        await proposeTo(deps, { kind: 'beginRotation', nowMs: env.clock.wallMs(), check, ...fields }, undefined, caller)
      }
      return rotation.status()
    },
    cancelKeyRotation: async (_request, _ticket, caller) => {
      const rotation = await onLeader(caller)
      const { masterKeyCheck: current, ring } = machine.points.access()
      // While records are rewrapped, `apply` explains that it is too late.
      const check = ring?.isRewrapping === true ? current : ring?.next[0]?.check
      if (check === undefined) return rotation.status()
      const lack = (await rotation.distribution.lacking(current)).find(({ isCertain }) => isCertain)
      if (lack !== undefined) {
        const problem = `meta node ${lack.node} no longer has the current key (check value ${current})`
        throw new StoreError('CONDITION_FAILED', `${problem}: put it back into its --master-key-file first`)
      }
      await proposeTo(deps, { kind: 'cancelRotation', nowMs: env.clock.wallMs(), check }, undefined, caller)
      return rotation.status()
    },
    retireMasterKeys: async (_request, _ticket, caller) => {
      const rotation = await onLeader(caller)
      const { masterKeyCheck: check, ring } = machine.points.access()
      if (ring?.next[0] !== undefined) {
        throw new StoreError(
          'CONDITION_FAILED',
          'the old key is still the master key: see "holdfast master-key status"',
        )
      }
      await proposeTo(deps, { kind: 'retireMasterKeys', nowMs: env.clock.wallMs(), check }, undefined, caller)
      return rotation.status()
    },
  }
}
