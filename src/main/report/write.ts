/** Adds this machine's part to the cluster's, and writes the file of `doctor --report`. */

import { lstatSync, renameSync } from 'node:fs'
import { hostname } from 'node:os'
import { writePrivate } from '../../config/private-file.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { newestVersion } from '../../model/version.ts'
import { clientDirectory } from '../discovery/machine-server.ts'
import { checkWritable } from '../drill/command.ts'
import type { ClusterChoice } from '../find-cluster.ts'
import { clusterDirDefault, clusterFilePath } from '../local/cluster-file.ts'
import { packageVersion } from '../process/package-version.ts'
import { listFiles, recentLogs, savedSettings, storedSecrets, textOf } from './directory.ts'
import { hostFacts, unitJournal, variablesOf } from './host.ts'
import { hostOf, redact } from './redact.ts'

const kind = 'holdfast doctor --report'
const bytesMax = 4 * 1024 * 1024

type Sections = Record<string, unknown>

function attempt<T>(read: () => T): T | { readonly error: string } {
  try {
    return read()
  } catch (error) {
    return { error: (error as Error).message }
  }
}

/** Undefined for a remote cluster. */
function directoryOf(choice: ClusterChoice): string | undefined {
  const { HOLDFAST_META: meta, HOLDFAST_PROFILE: profile } = process.env
  const isRemote = Boolean(choice.meta ?? choice.profile ?? (meta || profile))
  return clientDirectory(choice, process.env) ?? (isRemote ? undefined : clusterDirDefault)
}

/** Shortens the longest lists until the text fits. A log keeps its end. */
function bounded(report: unknown): string {
  for (let most = 1024; ; most >>= 1) {
    const shorten = (name: string, value: unknown): unknown => {
      if (!Array.isArray(value) || value.length <= most) return value
      const [items, left] = [value as unknown[], value.length - most]
      const isLog = name.endsWith('.log') || name === 'journal'
      return isLog ? [`${left} earlier lines`, ...items.slice(left)] : [...items.slice(0, most), `and ${left} more`]
    }
    const text = `${JSON.stringify(report, shorten, 2)}\n`
    if (Buffer.byteLength(text) <= bytesMax || most === 0) return text
  }
}

async function write(file: string, choice: ClusterChoice, cluster: Sections): Promise<void> {
  const directory = attempt(() => directoryOf(choice))
  const dir = typeof directory === 'string' ? directory : undefined
  const clusterFile = dir === undefined ? '' : textOf(clusterFilePath(dir))
  const variables = variablesOf(process.env, Number(/"pid": (\d+)/.exec(clusterFile)?.[1] ?? 0))
  const [host, journal] = await Promise.all([hostFacts(), dir === undefined ? undefined : unitJournal()])
  const report = {
    kind,
    time: new Date().toISOString(),
    versions: {
      holdfast: packageVersion(),
      clusterVersionMax: newestVersion,
      node: process.version,
      openssl: process.versions.openssl,
    },
    host,
    directory,
    variables: variables.shown,
    ...cluster,
    ...(dir !== undefined && {
      settings: savedSettings(dir),
      files: attempt(() => listFiles(dir)),
      logs: recentLogs(dir),
      journal,
    }),
  }
  const addresses = [...(JSON.stringify(cluster) + clusterFile).matchAll(/"address": ?"(?:https?:\/\/)?([^"]+)"/g)]
  const ownHosts = new Set([hostname(), ...addresses.map(([, address]) => hostOf(`http://${address}`))])
  const secrets = [...variables.secrets, ...(dir === undefined ? [] : storedSecrets(dir))]
  writePrivate(file, bounded(redact(report, secrets, ownHosts)), renameSync)
}

/** Checks the path, and returns the function that writes the report. It replaces only an empty file or an earlier report. */
export function openReport(file: string, choice: ClusterChoice): (cluster: Sections) => Promise<void> {
  if (file === '') throw new StoreError('USAGE', '--report is empty: name a file')
  checkWritable(file)
  const there = lstatSync(file, { throwIfNoEntry: false })
  const isReplaceable =
    there?.isFile() === true && (there.size === 0 || textOf(file).startsWith(`{\n  "kind": "${kind}"`))
  if (there !== undefined && !isReplaceable)
    throw new StoreError('ALREADY_EXISTS', `--report ${quote(file)} already exists: name a new file`)
  return (cluster) => write(file, choice, cluster)
}
