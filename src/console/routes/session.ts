/** The routes that need no session: the page's files, login and logout. */

import { enteredSecret } from '../../model/access/rules.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { WebPage } from '../../ports/web.ts'
import { json, safeHeaders } from '../answers.ts'
import type { Caller } from '../caller.ts'
import type { Login } from '../login.ts'
import { callbackPath, type SessionView } from '../protocol.ts'
import type { Context } from './route.ts'

type OpenContext = Context<Caller | undefined>

export function pageFile({ request: { path }, shared }: OpenContext): WebPage {
  const file = shared.files.get(path === callbackPath ? '/' : path)
  if (file === undefined) throw new StoreError('NOT_FOUND', `there is no ${quote(path)}`)
  return { status: 200, headers: { ...safeHeaders, 'content-type': file.type }, body: file.body }
}

export function showSession({ caller, shared: { login, readOnly, gateway } }: OpenContext): WebPage {
  const user = caller === undefined ? null : { name: caller.rights.name, actions: caller.rights.actions }
  const known = caller && gateway()
  const canShare = known !== undefined && !readOnly && (login ?? known.credentials) !== undefined
  const displayName = caller?.key?.displayName
  return json({
    hasLogin: login !== undefined,
    readOnly,
    user,
    ...(canShare && { canShare }),
    ...(login?.hasSingleSignOn === true && { hasSingleSignOn: true }),
    ...(displayName !== undefined && { displayName }),
  } satisfies SessionView)
}

function loginOf({ shared }: OpenContext): Login {
  if (shared.login !== undefined) return shared.login
  throw new StoreError('NOT_FOUND', 'this console has no login, because it reaches its cluster without TLS')
}

export function logIn(context: OpenContext): Promise<WebPage> {
  const { request, input } = context
  return loginOf(context).start(request, {
    accessKeyId: input.text('accessKeyId').trim(),
    secretAccessKey: enteredSecret(input.text('secretAccessKey')),
  })
}

export function beginSingleSignOn(context: OpenContext): Promise<WebPage> {
  return loginOf(context).beginSingleSignOn(context.request)
}

export function finishSingleSignOn(context: OpenContext): Promise<WebPage> {
  return loginOf(context).finishSingleSignOn(context.request)
}

export function logOut(context: OpenContext): WebPage {
  return loginOf(context).end(context.request)
}
