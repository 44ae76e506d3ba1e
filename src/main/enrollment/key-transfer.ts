/** Runs `cert import` and `master-key export`, which move a key between a file and the cluster's care. */

import { existsSync, linkSync } from 'node:fs'
import { toHex, utf8 } from '../../base/bytes.ts'
import { type CommonOptions, parseTime, runWithStore, type Surroundings } from '../../cli/context.ts'
import { writePrivate } from '../../config/private-file.ts'
import { readMasterKey } from '../../config/secrets.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import { enrollmentLimits } from '../../model/enrollment/machines.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { authorityFiles, readAuthority } from '../certs/directory.ts'
import { clusterDirDefault } from '../local/cluster-file.ts'
import { securityFiles } from '../local/security-files.ts'
import { masterKeyCheck } from '../../model/access/key-ring.ts'
import { fileNames, MachineFiles } from '../../server/enrollment/files.ts'
import { provenMasterKey } from '../../server/enrollment/repair.ts'
import { enrollmentEnv } from './compose.ts'
import { clientDirectory } from '../discovery/machine-server.ts'

export async function runImport(
  dir: string,
  flags: CommonOptions & { readonly lifetime?: string },
  surroundings: Surroundings,
): Promise<void> {
  const { lifetime } = flags
  const certificateMs =
    lifetime === undefined ? undefined : Math.ceil(parseTime(lifetime, '--lifetime', enrollmentLimits.certificateMsMax))
  const { caKey: keyFile } = authorityFiles(dir)
  if (!existsSync(keyFile)) {
    const advice = 'name the directory that "holdfast cert init" made'
    throw new StoreError('USAGE', `the CA key ${JSON.stringify(keyFile)} does not exist: ${advice}`)
  }
  const { cert: ca, key: caKey } = await readAuthority(dir)
  await runWithStore(surroundings, flags, async (run) => {
    await run.store.admin.authority.import({ ca, caKey, certificateMs, ...run.limits })
    run.result({ imported: true }, 'imported the CA; to admit a machine, run "holdfast token create"')
  })
}

/** A damaged master.key may still look like a key, so one without an intact copy yields to the key that the record proves. */
function keyToExport(dir: string): Uint8Array | undefined {
  const files = new MachineFiles(enrollmentEnv(dir))
  const saved = files.readRecord(fileNames.record)
  const proven = typeof saved === 'object' && !files.hasCheckedMasterKey() ? provenMasterKey(files, saved) : undefined
  const source = securityFiles(dir).masterKey
  return proven ?? (existsSync(source) ? readMasterKey(source, {}) : undefined)
}

/** The key is written first, because an operator may need it most while the cluster is down. */
export async function runExport(
  file: string | undefined,
  flags: CommonOptions,
  surroundings: Surroundings,
): Promise<void> {
  const dir = clientDirectory(flags, process.env) ?? clusterDirDefault
  const source = securityFiles(dir).masterKey
  const key = keyToExport(dir)
  if (key === undefined) {
    const advice = 'give --dir the data directory of a machine that runs a meta node'
    throw new StoreError('NOT_FOUND', `there is no master key in ${JSON.stringify(source)}: ${advice}`)
  }
  if (file !== undefined && existsSync(file)) {
    throw new StoreError('ALREADY_EXISTS', `${JSON.stringify(file)} already exists: name a new file`)
  }
  const check = masterKeyCheck(nodeCrypto, key)
  if (file !== undefined) writePrivate(file, `${toHex(key)}\n`, linkSync)
  const result = file === undefined ? { masterKey: toHex(key), check } : { file, check }
  const text = file === undefined ? toHex(key) : `wrote the master key to ${file}: keep it away from the cluster`
  await surroundings.writeOut(utf8(`${flags.json === true ? JSON.stringify(result) : text}\n`))
  try {
    await runWithStore(surroundings, flags, (run) => run.store.admin.authority.noteMasterKeyExport(check, run.limits))
  } catch (cause) {
    if (!isStoreError(cause)) throw cause
    const { code, message } = asStoreError(cause, 'record the export')
    throw new StoreError(code, `the key is written, but the cluster has not recorded the export: ${message}`, { cause })
  }
}
