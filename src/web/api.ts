/** Requests to the console server. `useQuery` retries a request that failed because the cluster is unavailable. */

import { useEffect, useState } from 'preact/hooks'
import type { Refusal } from '../console/protocol.ts'

const retryMs = 3000

export interface QueryResult<T> {
  readonly value?: T
  readonly error?: string
}

export class ApiError extends Error {
  /** True if a retry may succeed. */
  readonly retryable: boolean

  constructor(message: string, passing: boolean) {
    super(message)
    this.retryable = passing
  }
}

async function answerOf<T>(response: Response): Promise<T> {
  const body: unknown = await response.json().catch(() => undefined)
  if (response.ok) return body as T
  const message = (body as Refusal | undefined)?.error.message
  throw new ApiError(message ?? `the console server returned HTTP ${response.status}`, response.status >= 500)
}

function unreachable(): never {
  throw new ApiError('the console server is unreachable', true)
}

export async function getJson<T>(path: string, signal?: AbortSignal): Promise<T> {
  const response = await fetch(path, signal === undefined ? {} : { signal }).catch(unreachable)
  return answerOf<T>(response)
}

export async function postJson<T>(path: string, body: unknown): Promise<T> {
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(path, { method: 'POST', headers, body: JSON.stringify(body) }).catch(unreachable)
  return answerOf<T>(response)
}

/** Posts a change whose result the page does not need. */
export async function change(path: string, body: unknown): Promise<void> {
  await postJson(path, body)
}

export function withQuery(path: string, parameters: Readonly<Record<string, string>>): string {
  return `${path}?${new URLSearchParams(parameters)}`
}

/** Fetches `path`, again whenever it or `version` changes. The last result for the path stays visible meanwhile. */
export function useQuery<T>(path: string, version: string | number = 0): QueryResult<T> {
  const [asked, setAsked] = useState<QueryResult<T> & { readonly path?: string }>({})
  useEffect(() => {
    const controller = new AbortController()
    let again: number | undefined
    const run = (): void => {
      getJson<T>(path, controller.signal).then(
        (value) => setAsked({ value, path }),
        (error: unknown) => {
          if (controller.signal.aborted || !(error instanceof ApiError)) return
          setAsked((before) => ({ ...(before.path === path ? before : {}), error: error.message, path }))
          if (error.retryable) again = setTimeout(run, retryMs)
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
