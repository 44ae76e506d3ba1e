/**
 * Downloads a selection as one ZIP archive. A selection does not fit into a URL, so a POST checks it and returns an id
 * for the GET. Memory holds the names, which are limited, and a few objects.
 *
 * Invariant: if an object cannot be read, the download ends short of its announced length.
 */

import { randomUUID } from 'node:crypto'
import { StoreError } from '../../model/errors.ts'
import { downloadClaimLimits } from '../../model/objects/claim-limits.ts'
import type { WebDownload, WebPage } from '../../ports/web.ts'
import type { PageEntry } from '../../sdk/api/object-types.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import { attachmentHeaders, json } from '../answers.ts'
import type { Caller } from '../caller.ts'
import type { Context } from '../routes/route.ts'
import { beginTransfer } from '../routes/transfers.ts'
import { entryNames } from './entry-names.ts'
import type { ArchiveOffer, Selection } from './protocol.ts'
import { mayEach } from './rights.ts'
import { folderPages, selectionOf } from './selection.ts'
import { type ZipEntry, zipLength, zipPieces } from './zip.ts'

const entriesMax = 100_000
const keyCharactersMax = 16 * 2 ** 20
/** A session keeps this many selections. A further one replaces the oldest. */
const offersMax = 4
/** Objects up to this size are read ahead, because their round trips would otherwise set the pace. */
const smallBytesMax = 256 * 1024
const readsAhead = 16
const callMs = 30_000

const offers = new WeakMap<Caller, Map<string, Selection>>()

type Listed = Pick<PageEntry, 'key' | 'size' | 'modifiedMs'>

interface Plan {
  readonly entries: readonly (ZipEntry & Listed)[]
  readonly denied: number
  readonly renamed: number
  readonly fileName: string
}

/** The folder that holds everything selected. Entry names start below it. */
function parentOf({ key, folder }: Selection): string {
  const [first = '', ...others] = [...key, ...folder]
  let length = first.length
  for (const other of [first, ...others]) {
    length = Math.min(length, other.length - 1)
    while (length > 0 && !other.startsWith(first.slice(0, length))) length--
  }
  return first.slice(0, first.slice(0, Math.max(length, 0)).lastIndexOf('/') + 1)
}

async function planOf(store: Store, selection: Selection, limits: CallLimits): Promise<Plan> {
  const { bucket } = selection
  const readable = async <T>(items: readonly T[], keyOf: (item: T) => string): Promise<T[]> => {
    const requests = items.map((item) => ({ action: 's3:GetObject', bucket, key: keyOf(item) }) as const)
    const rights = await mayEach(store, requests, limits)
    return items.filter((_item, at) => rights[at])
  }
  const found: Listed[] = []
  const add = ({ key, size, modifiedMs }: Listed): void => void found.push({ key, size, modifiedMs })
  for (const key of await readable(selection.key, (one) => one)) add(await store.head(bucket, key, limits))
  let [seen, characters] = [selection.key.length, 0]
  for await (const page of folderPages(store, selection, limits)) {
    seen += page.length
    for (const { key } of page) characters += key.length
    if (seen > entriesMax || characters > keyCharactersMax) {
      const limit = 'an archive holds at most 100,000 objects and 16 MiB of names'
      throw new StoreError('USAGE', `${limit}: select less, or use "holdfast get -r BUCKET/PREFIX"`)
    }
    for (const entry of await readable(page, ({ key }) => key)) add(entry)
  }
  if (seen === 0) throw new StoreError('NOT_FOUND', 'the selection holds no object')
  if (found.length === 0) throw new StoreError('PERMISSION_DENIED', 'you may read none of the selected objects')
  const parent = parentOf(selection)
  const names = entryNames(found.map(({ key, size }) => ({ path: key.slice(parent.length), size })))
  const entries = found.map((listed, at) => ({ ...listed, name: names[at] ?? '' }))
  const [only, second] = [...selection.key, ...selection.folder]
  const title = (second === undefined ? only : parent)?.split('/').findLast((segment) => segment !== '')
  const renamed = entries.filter(({ key, name }) => parent + name !== key).length
  return { entries, denied: seen - found.length, renamed, fileName: `${title ?? bucket}.zip` }
}

export async function offerArchive(context: Context): Promise<WebPage> {
  const { caller, input } = context
  const selection = selectionOf(input)
  const limits = { signal: beginTransfer(context), timeoutMs: callMs }
  const { entries, denied, renamed } = await planOf(caller.store, selection, limits)
  const id = randomUUID()
  offers.set(caller, new Map([...(offers.get(caller) ?? []), [id, selection] as const].slice(-offersMax)))
  const bytes = entries.reduce((sum, { size }) => sum + size, 0)
  return json({ id, objects: entries.length, bytes, denied, renamed } satisfies ArchiveOffer)
}

/** Returns a function that must be called for each entry in turn. */
function readerOf(
  store: Store,
  bucket: string,
  entries: readonly Listed[],
  signal: AbortSignal,
): (at: number) => AsyncIterable<Uint8Array> {
  const ahead = new Map<number, Promise<Uint8Array | undefined>>()
  const readSmall = async ({ key, size }: Listed): Promise<Uint8Array | undefined> => {
    const object = size > smallBytesMax ? undefined : await store.get(bucket, key, { signal })
    return object?.length === size ? object.bytes() : undefined
  }
  let next = 0
  return async function* (at) {
    for (const entry of entries.slice(next, at + readsAhead)) {
      const reading = readSmall(entry)
      // The failure is thrown when the entry's turn comes.
      reading.catch(() => undefined)
      ahead.set(next++, reading)
    }
    const small = await ahead.get(at)
    ahead.delete(at)
    if (small !== undefined) return yield small
    const object = await store.get(bucket, entries[at]?.key ?? '', { signal })
    yield* object.stream({ idleMs: downloadClaimLimits.serverIdleMs })
  }
}

export async function downloadArchive(context: Context): Promise<WebDownload> {
  const { caller, input } = context
  const selection = offers.get(caller)?.get(input.text('id'))
  if (selection === undefined) throw new StoreError('NOT_FOUND', 'this download has expired: select the objects again')
  const signal = beginTransfer(context)
  const { entries, fileName } = await planOf(caller.store, selection, { signal, timeoutMs: callMs })
  const pieces = zipPieces(entries, readerOf(caller.store, selection.bucket, entries, signal))
  const release = (): void => {
    pieces.return().catch(() => undefined)
  }
  signal.addEventListener('abort', release)
  return { status: 200, headers: attachmentHeaders(fileName), length: zipLength(entries), pieces }
}
