/**
 * Questions to the console's server: an answer, or one sentence that says why there is none. What failed because the cluster does
 * not answer now is asked again by itself.
 */

import { useEffect, useState } from 'preact/hooks'
import type { Refusal } from '../console/protocol.ts'

const againMs = 3000

export interface Asked<T> {
  readonly value?: T
  readonly error?: string
}

export class AskError extends Error {
  /** It may work later. */
  readonly passing: boolean

  constructor(message: string, passing: boolean) {
    super(message)
    this.passing = passing
  }
}

async function answerOf<T>(response: Response): Promise<T> {
  const body: unknown = await response.json().catch(() => undefined)
  if (response.ok) return body as T
  const message = (body as Refusal | undefined)?.error.message
  throw new AskError(message ?? `the console answered with ${response.status}`, response.status >= 500)
}

function unreachable(): never {
  throw new AskError('the console does not answer', true)
}

export async function ask<T>(path: string, signal?: AbortSignal): Promise<T> {
  const response = await fetch(path, signal === undefined ? {} : { signal }).catch(unreachable)
  return answerOf<T>(response)
}

/** Asks for something to be done. */
export async function order<T>(path: string, body: unknown): Promise<T> {
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(path, { method: 'POST', headers, body: JSON.stringify(body) }).catch(unreachable)
  return answerOf<T>(response)
}

/** What `path` answers; asked anew when it or `version` changes. The answer before stays until the new one is there. */
export function useAsked<T>(path: string, version: string | number = 0): Asked<T> {
  const [asked, setAsked] = useState<Asked<T> & { readonly path?: string }>({})
  useEffect(() => {
    const controller = new AbortController()
    let again: number | undefined
    const run = (): void => {
      ask<T>(path, controller.signal).then(
        (value) => setAsked({ value, path }),
        (error: unknown) => {
          if (controller.signal.aborted || !(error instanceof AskError)) return
          setAsked((before) => ({ ...(before.path === path ? before : {}), error: error.message, path }))
          if (error.passing) again = setTimeout(run, againMs)
        },
      )
    }
    run()
    return () => {
      controller.abort()
      clearTimeout(again)
    }
  }, [path, version])
  return asked.path === path ? asked : {}
}
