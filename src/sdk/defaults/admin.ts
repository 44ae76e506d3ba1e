/** The calls of `store.admin.defaults`. */

import { limitedCopies, noReplicaLimit, replicaModes } from '../../model/disks/replica-limit.ts'
import { codedWritesVersion, parseScheme } from '../../model/erasure/scheme.ts'
import { StoreError } from '../../model/errors.ts'
import { copiesDefault } from '../../model/limits.ts'
import { bucketDefaultsVersion, objectOwnerships } from '../../model/objects/bucket-config.ts'
import { checkKmsId, isDeclared, kmsVersion } from '../../model/objects/kms.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { ClusterDefaults, DefaultsAdmin, DefaultsChange } from './types.ts'

const choices: Readonly<Record<keyof DefaultsChange, readonly unknown[]>> = {
  replicas: replicaModes,
  objectOwnership: [...objectOwnerships, null],
  encryption: [true, false],
  minioCompatible: [true, false],
  virtualHost: [true, false],
  lowerReplicas: [true, false],
  erasure: [null],
  kmsKeys: [],
}

function checkChange(change: unknown): void {
  const fail = (message: string): never => {
    throw new StoreError('INVALID_ARGUMENT', message)
  }
  const names = Object.keys(choices).join(', ')
  if (typeof change !== 'object' || change === null) return fail(`the change is not an object with any of ${names}`)
  for (const [name, value] of Object.entries(change)) {
    const allowed = Object.entries(choices).find(([known]) => known === name)?.[1]
    if (allowed === undefined) return fail(`the change names an unknown default: use ${names}`)
    if (value === undefined || allowed.includes(value)) continue
    if (name === 'kmsKeys') {
      if (!Array.isArray(value) || value.some((id) => typeof id !== 'string')) fail('kmsKeys must be a list of texts')
      for (const id of value as string[]) checkKmsId(id)
      continue
    }
    if (name !== 'erasure') fail(`${name} must be one of ${allowed.map(String).join(', ')}`)
    checkText(value, 'the scheme')
    parseScheme(value as string)
  }
}

function defaultsOf({
  replicaLimit,
  objectOwnership,
  encryption,
  minioCompatible,
  virtualHost,
  undoMs,
  erasure,
  kmsKeys,
  undeclaredKmsKeys,
}: holdfast.v1.DefaultsReply): ClusterDefaults {
  return {
    replicas: replicaLimit === noReplicaLimit ? 'fixed' : 'grow',
    currentReplicas: limitedCopies(copiesDefault, replicaLimit),
    objectOwnership: objectOwnerships.find((name) => name === objectOwnership) ?? null,
    encryption,
    minioCompatible,
    virtualHost,
    undoMs,
    erasure: erasure || null,
    kmsKeys,
    undeclaredKmsKeys,
  }
}

const switchNames = ['encryption', 'minioCompatible', 'virtualHost'] as const

function switchOf(value: boolean | undefined): string {
  return value === undefined ? '' : value ? 'on' : 'off'
}

export function defaultsRequest(change: DefaultsChange): holdfast.v1.SetDefaultsRequest.$Properties {
  const { replicas = '', objectOwnership = '', lowerReplicas = false, erasure = '' } = change
  const switches = Object.fromEntries(switchNames.map((name) => [name, switchOf(change[name])]))
  return {
    replicas,
    objectOwnership: objectOwnership ?? 'none',
    lowerReplicas,
    erasure: erasure ?? 'off',
    ...switches,
    kmsKeys: [...(change.kmsKeys ?? [])],
  }
}

export function createDefaultsAdmin({ clock }: Env, meta: MetaCaller): DefaultsAdmin {
  return {
    get: (options = {}) =>
      within(clock, options, 'read the defaults', async (signal) =>
        defaultsOf(await meta.call('getDefaults', {}, { signal })),
      ),
    set: (change, options = {}) =>
      within(clock, options, 'set the defaults', async (signal) => {
        checkChange(change)
        const reply = await meta.call('setDefaults', defaultsRequest(change), { signal })
        const defaults = defaultsOf(reply)
        // An older leader ignores these fields.
        const lacksScheme = Boolean(change.erasure) && defaults.erasure === null
        const lacksNames = change.kmsKeys?.some((id) => !isDeclared(id, defaults.kmsKeys)) === true
        const needed = lacksNames ? kmsVersion : lacksScheme ? codedWritesVersion : bucketDefaultsVersion
        if (lacksScheme || lacksNames || switchNames.some((name) => change[name] && !defaults[name])) {
          const advice = 'upgrade all nodes, then run "holdfast upgrade"'
          throw new StoreError('INCOMPATIBLE_VERSION', `these defaults need cluster version ${needed}: ${advice}`)
        }
        return change.erasure ? { ...defaults, warnings: reply.warnings } : defaults
      }),
  }
}
