/** Requests to the console server. `useQuery` retries a request that failed because the cluster is unavailable. */

import { useEffect, useState } from 'preact/hooks'
import type { Refusal } from '../console/protocol.ts'

const againMs = 3000

export interface Asked<T> {
  readonly value?: T
  readonly error?: string
}

export class AskError extends Error {
  /** True if a retry may succeed. */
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
  throw new AskError(message ?? `the console server returned HTTP ${response.status}`, response.status >= 500)
}

function unreachable(): never {
  throw new AskError('the console server is unreachable', true)
}

export async function ask<T>(path: string, signal?: AbortSignal): Promise<T> {
  const response = await fetch(path, signal === undefined ? {} : { signal }).catch(unreachable)
  return answerOf<T>(response)
}

export async function order<T>(path: string, body: unknown): Promise<T> {
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(path, { method: 'POST', headers, body: JSON.stringify(body) }).catch(unreachable)
  return answerOf<T>(response)
}

/** Fetches `path`, again whenever it or `version` changes. The last result for the path stays visible meanwhile. */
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
