/** Who is logged in, and what the page may offer. Hiding a control is a courtesy: the server checks every request. */

import { createContext } from 'preact'
import { useContext, useEffect, useState } from 'preact/hooks'
import type { SessionView } from '../console/protocol.ts'
import { getJson } from './api.ts'

/** The page learns within this time that its session has ended or its rights have changed. */
const pollMs = 2000

export const SessionContext = createContext<SessionView>({ hasLogin: false, readOnly: true, user: null })

/** The session, and a function that fetches it again. Undefined until the server has answered. */
export function useSessionView(): readonly [SessionView | undefined, () => void] {
  const [view, setView] = useState<SessionView>()
  const [round, setRound] = useState(0)
  useEffect(() => {
    const controller = new AbortController()
    let timer: number | undefined
    const again = (): void => {
      if (!controller.signal.aborted) timer = setTimeout(poll, pollMs)
    }
    const poll = (): void => {
      getJson<SessionView>('/api/session', controller.signal).then((newest) => {
        if (controller.signal.aborted) return
        setView((before) => (JSON.stringify(before) === JSON.stringify(newest) ? before : newest))
        if (newest.user !== null) again()
      }, again)
    }
    poll()
    return () => {
      controller.abort()
      clearTimeout(timer)
    }
  }, [round])
  return [view, () => setRound((before) => before + 1)]
}

export type Right =
  'Monitor' | 'Operate' | 'Quotas' | 'Membership' | 'ManageJobs' | 'ReadAccess' | 'ManageAccess' | 'Undo' | 'Backup'

export interface Rights {
  readonly may: (right: Right) => boolean
  /** False on a read-only console. */
  readonly canChange: boolean
  readonly canManageArchives: boolean
}

export function useRights(): Rights {
  const { user, readOnly } = useContext(SessionContext)
  const may = (right: Right): boolean => user?.actions.includes(`holdfast:${right}`) === true
  const canManageArchives = !readOnly && may('ManageJobs') && may('Backup') && may('ManageAccess')
  return { may, canChange: !readOnly, canManageArchives }
}
