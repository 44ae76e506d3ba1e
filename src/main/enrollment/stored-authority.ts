/** Reads the CA from the directory of a stopped meta node, so that a restored node can get its first certificate. */

import { mustHaveAuthority } from '../../core/meta/machines/execute.ts'
import type { MachineRecord } from '../../core/meta/machines/schema.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import { readIdentity } from '../../meta/common/identity.ts'
import { unsealAuthority } from '../../meta/enrollment/sealed-key.ts'
import { createMachine } from '../../meta/state/machine.ts'
import { StoreError } from '../../model/errors.ts'
import type { Authority } from '../../ports/security/enrollment.ts'
import { metaStores } from '../node/meta-stores.ts'
import { KeyRing } from '../../meta/keys/ring.ts'

/** Rejects with NOT_FOUND, LOCKED while the node runs, and CONDITION_FAILED without a CA or for another master key. */
export async function readAuthorityOffline(
  metaDir: string,
  ...masterKeys: readonly Uint8Array[]
): Promise<Authority & { readonly machines: readonly MachineRecord[] }> {
  const stores = metaStores(metaDir)
  if ((await readIdentity(stores.files, 'read the CA')) === undefined) {
    throw new StoreError('NOT_FOUND', `read the CA: ${metaDir} is not the directory of a meta node`)
  }
  const state = createMachine(stores, undefined)
  await state.open()
  try {
    const keys = masterKeys.flatMap((masterKey) => new KeyRing({ crypto: nodeCrypto, masterKey }, state.points).all())
    const authority = unsealAuthority(keys, mustHaveAuthority(state.points.records))
    return { ...authority, machines: state.points.machines() }
  } finally {
    await state.close()
  }
}
