/** Declares the names of KMS keys, and keeps other names out of the state. */

import type { StoredAttributes } from '../../../model/objects/attributes.ts'
import { isDeclared, kmsNameOf, kmsNamesMax, undeclaredMessage } from '../../../model/objects/kms.ts'
import { getDefaults } from '../defaults/read.ts'
import { defaultsKey, defaultsRecord, type DefaultsRecord } from '../defaults/schema.ts'
import { demand, refuse } from '../refuse.ts'
import type { Transaction } from '../view.ts'

const undeclaredMax = 16

export function withKmsNames(before: DefaultsRecord, names: readonly string[]): DefaultsRecord {
  const kmsKeys = [...new Set([...(before.kmsKeys ?? []), ...names])].sort()
  demand(kmsKeys.length <= kmsNamesMax, `a cluster has at most ${kmsNamesMax} names of KMS keys: use one of them`)
  return { ...before, kmsKeys, undeclaredKmsKeys: before.undeclaredKmsKeys?.filter((name) => !names.includes(name)) }
}

export function requireDeclared(tx: Transaction, keyId: string | undefined): void {
  if (keyId === undefined || isDeclared(keyId, getDefaults(tx).kmsKeys)) return
  refuse('INVALID_ARGUMENT', undeclaredMessage(keyId), 'undeclared-kms-key')
}

/** A copy must not fail for a label. So an import loses a name that is not declared here, and the defaults record that. */
export function withoutUndeclared(
  tx: Transaction,
  attributes: StoredAttributes | undefined,
): StoredAttributes | undefined {
  if (attributes?.encryption?.kms === undefined) return attributes
  const { kms, ...encryption } = attributes.encryption
  const defaults = getDefaults(tx)
  if (isDeclared(kms.keyId, defaults.kmsKeys)) return attributes
  const [name, known] = [kmsNameOf(kms.keyId), defaults.undeclaredKmsKeys ?? []]
  if (name !== undefined && !known.includes(name) && known.length < undeclaredMax) {
    tx.put(defaultsKey, defaultsRecord, { ...defaults, undeclaredKmsKeys: [...known, name] })
  }
  return { ...attributes, encryption }
}
