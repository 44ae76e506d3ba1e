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

export async function postJson<T>(path: string, body: unknown, signal: AbortSignal | null = null): Promise<T> {
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(path, { method: 'POST', headers, body: JSON.stringify(body), signal }).catch(unreachable)
  return answerOf<T>(response)
}

/** Posts a change whose result the page does not need. */
export async function change(path: string, body: unknown): Promise<void> {
  await postJson(path, body)
}

export function withQuery(path: string, parameters: Readonly<Record<string, string>>): string {
  return `${path}?${new URLSearchParams(parameters)}`
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/**
 * Fetches `path`, again whenever it or `version` changes. The last result for the path stays visible meanwhile. Without
 * a path, nothing is fetched. A question that is too long for a URL is posted as `body`.
 */
export function useQuery<T>(path: string | undefined, version: string | number = 0, body?: object): QueryResult<T> {
  const [asked, setAsked] = useState<QueryResult<T> & { readonly id?: string }>({})
  const id = `${path} ${JSON.stringify(body)}`
  useEffect(() => {
    if (path === undefined) return undefined
    const controller = new AbortController()
    const { signal } = controller
    let again: number | undefined
    const run = (): void => {
      const answer = body === undefined ? getJson<T>(path, signal) : postJson<T>(path, body, signal)
      answer.then(
        (value) => {
          if (!signal.aborted) setAsked({ value, id })
        },
        (error: unknown) => {
          if (signal.aborted || !(error instanceof ApiError)) return
          setAsked((before) => ({ ...(before.id === id ? before : {}), error: error.message, id }))
          if (error.retryable) again = setTimeout(run, retryMs)
        },
      )
    }
    run()
    return () => {
      controller.abort()
      clearTimeout(again)
    }
  }, [id, version])
  return asked.id === id ? asked : {}
}
