/** Runs `master-key rotate`, `status`, `cancel` and `retire`. */

import { randomBytes } from 'node:crypto'
import { existsSync, linkSync } from 'node:fs'
import { type CommonOptions, type Run, runWithStore, type Surroundings } from '../../cli/context.ts'
import { plural, showName, showTime } from '../../cli/format.ts'
import { looksLikeSecret, readListedKeys } from '../../config/secrets.ts'
import { requireVersion } from '../../meta/rpc/proposals.ts'
import { keyRingVersion, masterKeyBytes } from '../../model/access/key-ring.ts'
import { StoreError } from '../../model/errors.ts'
import type { MasterKeyStatus } from '../../sdk/master-key/types.ts'
import { writeKeyFile } from './files.ts'
import { showShare, WorkReporter } from '../../cli/tasks/work.ts'

interface BehindArchive {
  readonly name: string
  readonly check: string
}

function obstaclesOf({ waitingFor, problem }: MasterKeyStatus): string[] {
  const members = waitingFor.map(({ node, reason }) => `waiting for meta node ${node}: ${reason}`)
  return problem === null ? members : [...members, `stuck: ${problem}`]
}

/** The archives that this cluster writes, and whose newest point still needs an earlier key. */
async function behindArchives({ store, limits }: Run, { check }: MasterKeyStatus): Promise<BehindArchive[]> {
  // The caller may lack the right to see the cluster's status.
  const { archives = [] } = await store.admin.status(limits).catch(() => ({ archives: [] }))
  return archives.flatMap(({ name, readOnly, point, partial }) => {
    const needed = (partial ?? point)?.masterKeyCheck
    return readOnly || needed === undefined || needed === check ? [] : { name, check: needed }
  })
}

function show(status: MasterKeyStatus, archives: readonly BehindArchive[] = []): string {
  const { check, phase, nextCheck, rewrapped, rotatedMs, olderChecks, retireMs, retiredChecks } = status
  if (check === null) return 'the meta nodes have no master key'
  const records = `${plural(rewrapped, 'record')} rewrapped`
  const rotation = {
    idle: rotatedMs === null ? 'none' : `finished, ${records}`,
    distributing: `distributing the key ${nextCheck}`,
    rewrapping: `under way, ${records}`,
  }[phase]
  return [
    `master key  ${check}${rotatedMs === null ? '' : `, since ${showTime(rotatedMs)}`}`,
    `rotation    ${rotation}`,
    ...(status.progress === undefined ? [] : [`progress    ${showShare(status.progress)}`]),
    ...obstaclesOf(status).map((line) => `            ${line}`),
    ...(retireMs === null ? [] : [`older keys  ${olderChecks.join(' ')}, accepted until ${showTime(retireMs)}`]),
    ...(retiredChecks.length === 0 ? [] : [`retired     ${retiredChecks.join(' ')}`]),
    ...archives.map(
      (one) => `archive     ${showName(one.name)} needs the key ${one.check} until its next point: keep that key`,
    ),
  ].join('\n')
}

export function runAndShow(
  call: 'status' | 'cancel' | 'retire',
  flags: CommonOptions,
  surroundings: Surroundings,
): Promise<void> {
  return runWithStore(surroundings, flags, async (run) => {
    const status = await run.store.admin.masterKey[call](run.limits)
    const archives = await behindArchives(run, status)
    run.result({ ...status, ...(archives.length > 0 && { archivesWithOlderKey: archives }) }, show(status, archives))
  })
}

/** A key that cannot be used is not made, so that no stray file passes for the cluster's key. */
async function createKey(file: string, { phase, check, nextCheck }: MasterKeyStatus): Promise<void> {
  if (file === '' || file === '-' || looksLikeSecret(file)) {
    throw new StoreError('USAGE', 'give the path of a file for the new key, such as master-2.key')
  }
  if (check === null) {
    throw new StoreError('USAGE', 'the meta nodes have no master key to rotate: start them with --master-key-file')
  }
  if (phase !== 'idle') {
    const advice = 'name the file of that key, or see "holdfast master-key status"'
    throw new StoreError(
      'CONFLICT',
      `a rotation to the key with check value ${nextCheck ?? check} is under way: ${advice}`,
    )
  }
  await writeKeyFile(file, randomBytes(masterKeyBytes), linkSync)
}

/** The key is durable in the operator's file, and read back from it, before the cluster hears of it. */
export function runRotate(
  file: string,
  flags: CommonOptions & { readonly wait: boolean },
  surroundings: Surroundings,
): Promise<void> {
  const tell = (line: string): unknown => flags.json === true || surroundings.stderr.write(`${line}\n`)
  return runWithStore(surroundings, flags, async (run) => {
    const { masterKey } = run.store.admin
    const before = await masterKey.status(run.limits)
    if (!existsSync(file)) {
      requireVersion(keyRingVersion, (await run.store.admin.status(run.limits)).clusterVersion)
      await createKey(file, before)
      tell(`wrote a new key to ${showName(file)}`)
    }
    const [key, ...more] = readListedKeys(file, {})
    if (key === undefined || more.length > 0) {
      throw new StoreError('USAGE', `${JSON.stringify(file)} has several keys: name a file with only the new one`)
    }
    const reporter = new WorkReporter(surroundings.stderr, run.json)
    let [shown, last] = ['', '']
    const onProgress = (status: MasterKeyStatus): void => {
      const step = status.phase === 'rewrapping' ? 'rewrapping the stored keys' : 'distributing the new key'
      const lines = obstaclesOf(status).join('\n') || step
      // A member that is a moment behind is no news.
      if (lines === last && lines !== shown) {
        reporter.end()
        tell((shown = lines))
      }
      last = lines
      if (status.progress !== undefined) reporter.show(status.progress)
    }
    const status = await masterKey.rotate(key, { ...run.limits, wait: flags.wait, onProgress }).finally(reporter.end)
    const changed = before.phase !== 'idle' || status.phase !== 'idle' || before.check !== status.check
    const advice = changed
      ? [
          `Keep ${showName(file)} away from the cluster: new backups need it. Keep the old key for the older backups.`,
          'With "holdfast server", the status asks for "holdfast master-key export" until you have run it for the new key.',
          'If the old key has leaked, see "holdfast help master-key/after-a-leak".',
        ]
      : [`Nothing changed: ${showName(file)} is already the master key. To rotate it, name a new file.`]
    run.result({ ...status, file, changed }, [show(status), '', ...advice].join('\n'))
  })
}
