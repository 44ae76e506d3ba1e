/** Implements `store.importUsers`: reads the cluster, plans the additions, and sends them in the batches of `apply`. */

import type { MinioArchive } from '../../model/access/minio-archive.ts'
import { isErrorCode, isStoreError, StoreError, withOutcome } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { withVersionErrors } from '../admin/admin.ts'
import type { Access } from '../api/access-types.ts'
import { within } from '../call/scope.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { planImport } from './plan-users.ts'
import type { Existing, Step } from './plan.ts'
import type { ImportUsersOptions, ImportUsersResult } from './types.ts'

/** With the largest policies, a batch has 2.5 MiB. */
const stepsAtOnce = 128
const batchAttemptMs = 30_000

function* pages<T>(all: readonly T[]): Generator<T[], void, void> {
  for (let at = 0; at < all.length; at += stepsAtOnce) yield all.slice(at, at + stepsAtOnce)
}

function byName<T extends { readonly name: string }>(entries: readonly T[]): Map<string, T> {
  return new Map(entries.map((entry) => [entry.name, entry]))
}

async function observe(
  access: Access,
  meta: MetaCaller,
  archive: MinioArchive,
  signal: AbortSignal,
): Promise<Existing> {
  const { actions, clusterVersion } = await meta.call('whoAmI', {}, { signal })
  if (!actions.includes('holdfast:ManageAccess')) {
    throw new StoreError('PERMISSION_DENIED', 'importing users needs holdfast:ManageAccess: ask an administrator')
  }
  const policies = new Map<string, string>()
  for (const page of pages(await access.policies.list({ signal }))) {
    const documents = await Promise.all(
      page.map(async ({ name, builtIn }) => (builtIn ? '' : access.policies.get(name, { signal }))),
    )
    for (const [at, { name }] of page.entries()) policies.set(name, documents[at] ?? '')
  }
  const users = await access.users.list({ signal })
  const ids = new Set(users.flatMap(({ keys }) => keys.map(({ accessKeyId }) => accessKeyId)))
  const known = [
    ...archive.users.map(({ name, secret }) => ({ id: name, secret })),
    ...archive.serviceAccounts.map(({ accessKeyId, secret }) => ({ id: accessKeyId, secret })),
  ].filter(({ id }) => ids.has(id))
  const sameSecrets = new Set<string>()
  for (const keys of pages(known)) {
    const { matches } = await meta.call('compareSecrets', { keys }, { signal })
    for (const [at, { id }] of keys.entries()) if (matches[at] === true) sameSecrets.add(id)
  }
  return {
    clusterVersion,
    policies,
    groups: byName(await access.groups.list({ signal })),
    users: byName(users),
    sameSecrets,
  }
}

async function send(
  meta: MetaCaller,
  steps: readonly Step[],
  options: { readonly revision: number; readonly dryRun: boolean },
  signal: AbortSignal,
): Promise<void> {
  const calls = steps.flatMap((step) => step.calls)
  const { refusal } = await meta.call('batch', { calls, ...options }, { signal, attemptMs: batchAttemptMs })
  if (!refusal) return
  const step = steps.flatMap((one) => one.calls.map(() => one))[refusal.at]
  const code = isErrorCode(refusal.code) ? refusal.code : 'INTERNAL'
  throw new StoreError(code, `${step?.kind} ${step?.name}: ${refusal.message}`, { outcome: 'definite' })
}

function isPresent(batch: readonly Step[], replanned: readonly Step[]): boolean {
  const present = new Set(
    replanned.flatMap(({ kind, name, outcome }) => (outcome === 'present' ? `${kind} ${name}` : [])),
  )
  return batch.every(({ kind, name }) => present.has(`${kind} ${name}`))
}

export function importUsers(
  { clock }: Env,
  caller: MetaCaller,
  access: Access,
  archive: MinioArchive,
  options: ImportUsersOptions = {},
): Promise<ImportUsersResult> {
  const meta = withVersionErrors(caller)
  return within(clock, options, 'import users', async (signal) => {
    const dryRun = options.dryRun === true
    const revisionNow = async (): Promise<number> => (await meta.call('batch', {}, { signal })).revision
    // A batch is refused if another one came after its revision, so this precedes the reads.
    const first = await revisionNow()
    const plan = async (): Promise<Step[]> =>
      planImport(archive, await observe(access, meta, archive, signal), options, clock.wallMs())
    const steps = await plan()
    const batches = [...pages(steps.filter(({ calls }) => calls.length > 0))]
    // Later batches need the names that earlier ones create, so a dry run can try only the first.
    for (const [at, batch] of (dryRun ? batches.slice(0, 1) : batches).entries()) {
      try {
        await send(meta, batch, { revision: at === 0 ? first : await revisionNow(), dryRun }, signal)
      } catch (error) {
        // The repeat of a batch whose reply was lost conflicts with that batch.
        const mayBeApplied = !dryRun && isStoreError(error) && error.code === 'CONFLICT' && error.outcome === 'unknown'
        if (mayBeApplied && isPresent(batch, await plan())) continue
        throw at > 0 && isStoreError(error) ? withOutcome(error, 'unknown') : error
      }
    }
    return { dryRun, names: steps.map(({ calls: _calls, ...name }) => name) }
  })
}
