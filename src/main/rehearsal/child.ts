/** The process of a rehearsal. Its parent kills it after its result. If the parent dies first, it removes its own files. */

import { rmSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { nameProcess } from '../../drivers/process/name.ts'
import { asStoreError, type ErrorCode } from '../../model/errors.ts'
import { killSelf } from '../process/exit.ts'

export type ChildMessage<Event, Result> =
  | { readonly kind: 'event'; readonly event: Event }
  | { readonly kind: 'ended'; readonly result: Result }
  | { readonly kind: 'failed'; readonly code: ErrorCode; readonly message: string; readonly detail: string }

export interface ChildContext<Event> {
  /** New and empty. */
  readonly directory: string
  readonly tell: (event: Event) => void
  /** Ends the rehearsal from work that nothing awaits. */
  readonly onFailure: (error: unknown) => void
}

function send(message: ChildMessage<unknown, unknown>): void {
  process.send?.(message, undefined, undefined, () => undefined)
}

function onFailure(error: unknown): void {
  const { code, message, cause } = asStoreError(error, 'rehearse')
  send({ kind: 'failed', code, message, detail: cause instanceof Error ? cause.message : '' })
}

function abandon(directory: string): void {
  for (let attempt = 0; attempt < 5; attempt++) {
    try {
      rmSync(directory, { recursive: true, force: true })
    } catch {
      // A thread of a node has just created a file.
    }
  }
  killSelf()
}

export function serveRehearsal<Request, Event>(
  run: (request: Request, context: ChildContext<Event>) => Promise<unknown>,
): void {
  nameProcess('hf-rehearsal')
  const directory = process.argv[2] ?? ''
  const serve = async (request: Request): Promise<void> => {
    await mkdir(directory, { mode: 0o700 })
    process.once('disconnect', () => abandon(directory))
    if (!process.connected) abandon(directory)
    // When memory runs out, Linux then kills this process before a live node.
    await writeFile('/proc/self/oom_score_adj', '1000').catch(() => undefined)
    const tell = (event: Event): void => send({ kind: 'event', event })
    send({ kind: 'ended', result: await run(request, { directory, tell, onFailure }) })
  }
  process.on('uncaughtException', onFailure)
  process.once('message', (request: Request) => void serve(request).catch(onFailure))
}
