/** The admin calls for the cluster's defaults. */

import { replicaModes } from '../../../model/disks/replica-limit.ts'
import { formatScheme, parseScheme } from '../../../model/erasure/scheme.ts'
import { bucketDefaultsVersion, objectOwnerships } from '../../../model/objects/bucket-config.ts'
import { checkKmsId, defaultKmsName, kmsNamesMax, kmsVersion } from '../../../model/objects/kms.ts'
import { boundedCount, nameOf } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Caller } from '../callers.ts'
import { recordMasterKey } from '../data/bucket-calls.ts'
import { requireVersion } from '../proposals.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'
import { proposeTo } from '../propose.ts'
import { checkDefaultScheme } from './erasure-calls.ts'

function switchOf(text: string, field: string): boolean | undefined {
  return text === '' ? undefined : nameOf(text, ['on', 'off'], field) === 'on'
}

/** `barrier` resolves when everything acknowledged before the call is applied locally. */
export function createDefaultsCalls(
  deps: HandlerDeps,
  barrier: (caller: Caller) => Promise<void>,
): Pick<MetaCalls, 'getDefaults' | 'setDefaults'> {
  const describe = (): holdfast.v1.DefaultsReply.$Properties => {
    const {
      replicaLimit,
      objectOwnership = '',
      encrypts = false,
      minioCompatible = false,
      virtualHost = false,
      undo,
      erasure,
      kmsKeys = [],
      undeclaredKmsKeys = [],
    } = deps.machine.points.defaults()
    return {
      replicaLimit,
      objectOwnership,
      encryption: encrypts,
      minioCompatible,
      virtualHost,
      undoMs: undo?.periodMs ?? 0,
      erasure: erasure === undefined ? '' : formatScheme(erasure),
      kmsKeys: [...kmsKeys],
      undeclaredKmsKeys: [...undeclaredKmsKeys],
    }
  }
  return {
    getDefaults: async (_request, _ticket, caller) => {
      await barrier(caller)
      return describe()
    },
    setDefaults: async (request, _ticket, caller) => {
      const { replicas, objectOwnership, lowerReplicas } = request
      const switches = {
        encrypts: switchOf(request.encryption, 'encryption'),
        minioCompatible: switchOf(request.minioCompatible, 'minio_compatible'),
        virtualHost: switchOf(request.virtualHost, 'virtual_host'),
      }
      const named = objectOwnership === '' ? [] : [objectOwnership]
      const ownerships = named.map((name) => nameOf(name, [...objectOwnerships, 'none'], 'object_ownership'))
      const command = {
        kind: 'setDefaults',
        nowMs: deps.env.clock.wallMs(),
        replicas: replicas === '' ? undefined : nameOf(replicas, replicaModes, 'replicas'),
        objectOwnership: ownerships.map((name) => (name === 'none' ? undefined : name)),
        lowersReplicas: lowerReplicas,
      } as const
      const scheme = ['', 'off'].includes(request.erasure) ? undefined : parseScheme(request.erasure)
      boundedCount(request.kmsKeys, 'kms_keys', 0, kmsNamesMax)
      const names = request.kmsKeys.map(checkKmsId).filter((name) => name !== defaultKmsName)
      // Before any change, so that a scheme that does not fit changes nothing.
      const warnings = scheme === undefined ? [] : await checkDefaultScheme(deps, scheme, caller)
      if (names.length > 0) {
        requireVersion(kmsVersion, deps.machine.cluster()?.version)
        await proposeTo(deps, { kind: 'declareKmsKeys', nowMs: command.nowMs, names }, undefined, caller)
      }
      if (Object.values(switches).some((value) => value !== undefined)) {
        requireVersion(bucketDefaultsVersion, deps.machine.cluster()?.version)
        if (switches.encrypts === true) await recordMasterKey(deps)
        await proposeTo(deps, { kind: 'setBucketDefaults', nowMs: command.nowMs, ...switches }, undefined, caller)
      }
      await proposeTo(deps, command, undefined, caller)
      // An earlier cluster version has no scheme to turn off.
      if (scheme !== undefined || (request.erasure === 'off' && deps.machine.points.defaults().erasure !== undefined))
        await proposeTo(deps, { kind: 'setErasureDefault', nowMs: command.nowMs, scheme }, undefined, caller)
      return { ...describe(), warnings }
    },
  }
}
