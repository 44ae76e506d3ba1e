/** What the session's key may do with buckets and objects. Hiding a control is a courtesy: the cluster checks each request. */

import { useContext, useRef } from 'preact/hooks'
import type { PossibleRequest, UsableFolder } from '../../sdk/api/access-types.ts'
import { type QueryResult, useQuery } from '../api.ts'
import { SessionContext } from '../session.ts'

/** The action has no `s3:` in front. */
export type Question = Omit<PossibleRequest, 'action'> & { readonly action: string }

/** Undefined until the answer has arrived. */
export type May = (question: Question) => boolean | undefined

function idOf({ action, bucket, key = '', versionId = '', isPrefix = false, delimiter = '' }: Question): string {
  return JSON.stringify([action, bucket, key, versionId, isPrefix, delimiter])
}

export function toList(bucket: string, key: string, isRecursive = false): Question {
  return { action: 'ListBucket', bucket, key, delimiter: isRecursive ? '' : '/' }
}

/** Asks whether the action may reach any key under the prefix. */
export function under(action: string, bucket: string, key: string): Question {
  return { action, bucket, key, isPrefix: true }
}

/** Takes at most 1,000 questions. The last answers stay while new ones are fetched. */
export function useMay(requests: readonly Question[]): { readonly may: May; readonly error: string | undefined } {
  const { hasLogin, readOnly } = useContext(SessionContext)
  const answers = useRef<ReadonlyMap<string, boolean | undefined>>(new Map())
  const path = hasLogin && requests.length > 0 ? '/api/rights' : undefined
  const { value, error } = useQuery<boolean[]>(path, 0, { requests })
  if (!hasLogin) return { may: ({ action }) => !readOnly || action === 'ListBucket', error }
  if (value !== undefined) answers.current = new Map(requests.map((question, at) => [idOf(question), value[at]]))
  return { may: (question) => answers.current.get(idOf(question)), error }
}

/** The folders in which the user may work. None without a login, where everything is allowed. */
export function useFolders(version = 0): QueryResult<readonly UsableFolder[]> {
  const { hasLogin } = useContext(SessionContext)
  const found = useQuery<UsableFolder[]>(hasLogin ? '/api/folders' : undefined, version)
  return hasLogin ? found : { value: [] }
}
