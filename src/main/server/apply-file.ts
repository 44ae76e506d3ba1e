/**
 * The file of `holdfast server --apply`.
 *
 * Invariants: a faulty file never keeps a machine of a cluster from starting. The cluster gets each content once, so
 * neither a restart nor a new machine revives a revoked key or a lifecycle rule that was removed. The address and the
 * archives follow the rest of the file, and never hold it back. A later attempt at them only adds, because an operator
 * may have made newer settings meanwhile.
 */

import { createHash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { Backoff } from '../../base/backoff.ts'
import { plural, showName } from '../../cli/format.ts'
import { readApplyFile } from '../../config/apply/file.ts'
import type { Environment } from '../../config/environment.ts'
import { asStoreError } from '../../model/errors.ts'
import { readWanted } from '../../sdk/apply/read/file.ts'
import type { ApplyFile, ApplyOptions, ApplyResult } from '../../sdk/apply/types.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { SavedState } from '../../server/start/saved-state.ts'

const retryMs = 2000
const lateBackoff = { firstMs: retryMs, maxMs: 60_000 }

/** These need a running machine. An archive also needs its store, and a master key that was exported. */
const lateSections = ['address', 'archives']

export interface StartFile {
  readonly path: string
  readonly file: ApplyFile
  /** Of the content and of everything that it refers to. */
  readonly digest: string
}

/** Throws for a faulty file if `isNew`, and otherwise adds a warning. */
export function readStartFile(
  path: string,
  environment: Environment,
  isNew: boolean,
  warnings: string[],
): StartFile | undefined {
  try {
    const file = readApplyFile(path, { environment })
    const hash = createHash('sha256').update(JSON.stringify(file.content))
    const resolve: ApplyFile['resolve'] = (kind, name) => {
      const text = file.resolve(kind, name)
      hash.update(JSON.stringify(text))
      return text
    }
    readWanted({ ...file, resolve })
    return { path, file, digest: hash.digest('hex').slice(0, 32) }
  } catch (error) {
    if (isNew) throw error
    warnings.push(`--apply: nothing was applied: ${asStoreError(error, 'read the file').message}`)
    return undefined
  }
}

async function applyAndClose(store: Store, file: ApplyFile, options: ApplyOptions): Promise<ApplyResult> {
  try {
    return await store.apply(file, options)
  } finally {
    await store.close()
  }
}

interface Context {
  readonly state: SavedState
  readonly say: (line: string) => void
}

function withSections(file: ApplyFile, isWanted: (section: string) => boolean): ApplyFile {
  return {
    ...file,
    content: Object.fromEntries(Object.entries(file.content as object).filter(([name]) => isWanted(name))),
  }
}

/** Tries until the cluster has accepted or refused the file without its late sections. Never rejects. */
export async function applyStartFile(
  { path, file, digest }: StartFile,
  open: () => Promise<Store>,
  { state, say }: Context,
  signal: AbortSignal,
): Promise<void> {
  const early = withSections(file, (section) => !lateSections.includes(section))
  const once = { digest, previous: state.current.applied }
  const skip = `--apply: ${path} is skipped, because the cluster has had it before: "holdfast apply FILE" enforces it`
  if (once.previous === digest) return say(skip)
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    try {
      const { changes, warnings, skipped } = await applyAndClose(await open(), early, { signal, once })
      for (const warning of warnings) say(`warning: ${showName(warning)}`)
      say(skipped ? skip : `--apply: ${path}: applied ${plural(changes.length, 'change')}`)
      return await state.update({ applied: digest })
    } catch (error) {
      if (signal.aborted) return
      const { message, retryable } = asStoreError(error, 'apply the file')
      if (!retryable) return say(`warning: --apply failed, and the next start tries again: ${message}`)
      if (isFirst) say(`--apply waits for the cluster: ${message}`)
      await sleep(retryMs, undefined, { signal }).catch(() => undefined)
    }
  }
}

async function applySection(
  section: string,
  { path, file, digest }: StartFile,
  open: () => Promise<Store>,
  { say, previous }: Pick<Context, 'say'> & { readonly previous: string | undefined },
  signal: AbortSignal,
): Promise<void> {
  const part = withSections(file, (name) => name === section)
  const digestOf = (whole: string): string =>
    createHash('sha256')
      .update(whole + section)
      .digest('hex')
      .slice(0, 32)
  const once = { digest: digestOf(digest), previous: previous && digestOf(previous), onlyAdds: previous === digest }
  const backoff = new Backoff(lateBackoff)
  for (let said = ''; !signal.aborted;) {
    try {
      const { changes, warnings, skipped } = await applyAndClose(await open(), part, { signal, once })
      for (const warning of warnings) say(`warning: ${showName(warning)}`)
      if (!skipped) say(`--apply: ${path}: applied ${plural(changes.length, 'change')} of the ${section}`)
      return
    } catch (error) {
      if (signal.aborted) return
      const { message } = asStoreError(error, 'apply the file')
      if (message !== said)
        say(`warning: --apply cannot set the ${section} yet, and keeps trying: ${showName(message)}`)
      said = message
      once.onlyAdds = true
      await sleep(backoff.next(Math.random()), undefined, { signal }).catch(() => undefined)
    }
  }
}

/**
 * Applies the address and the archives, if the cluster has the rest of the file. It also repeats a refusal, because an
 * operator may remove the cause while nobody restarts the server. `previous` is the machine's file before this start.
 * Never rejects.
 */
export async function applyLateSections(
  startFile: StartFile,
  open: () => Promise<Store>,
  { state, say, previous }: Context & { readonly previous: string | undefined },
  signal: AbortSignal,
): Promise<void> {
  if (state.current.applied !== startFile.digest) return
  const sections = lateSections.filter((section) => Object.hasOwn(startFile.file.content as object, section))
  await Promise.all(sections.map((section) => applySection(section, startFile, open, { say, previous }, signal)))
}
