/**
 * Writes the master keys of a meta node. FILE has the current key, and FILE.CHECK each key of a rotation.
 *
 * Invariant: a key leaves FILE only after it is durable in its own file, and those files are never removed. The meta nodes
 * of `holdfast up` share FILE, so each write is atomic and can be repeated.
 */

import { renameSync } from 'node:fs'
import { dirname } from 'node:path'
import { equalBytes, toHex } from '../../base/bytes.ts'
import { writePrivate } from '../../config/private-file.ts'
import { readListedKeys } from '../../config/secrets.ts'
import { changeNames } from '../../drivers/fs/files.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import { masterKeyCheck } from '../../model/access/key-ring.ts'
import type { MasterKeyStore } from '../../ports/security/node-security.ts'

/** `publish` is as in `writePrivate`. */
export async function writeKeyFile(path: string, key: Uint8Array, publish: typeof renameSync): Promise<void> {
  writePrivate(path, `${toHex(key)}\n`, publish)
  // The new name must reach the disk too.
  await changeNames(dirname(path), async () => undefined)
}

export function masterKeyStore(file: string): MasterKeyStore {
  const add = (key: Uint8Array): Promise<void> =>
    writeKeyFile(`${file}.${masterKeyCheck(nodeCrypto, key)}`, key, renameSync)
  return {
    add,
    makeFirst: async (key) => {
      const listed = readListedKeys(file, {})
      if (listed[0] !== undefined && equalBytes(listed[0], key)) return
      for (const one of listed) await add(one)
      await writeKeyFile(file, key, renameSync)
    },
  }
}
