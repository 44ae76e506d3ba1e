/** The control socket of `holdfast nbd --sessions DIR`. A connection carries one line of JSON in each direction. */

import { connect, type Socket } from 'node:net'
import { join, resolve } from 'node:path'
import { asStoreError, type ErrorCode, type ErrorDetails, StoreError } from '../../../model/errors.ts'
import type { SessionControl } from '../../../model/gateways/volume-sessions.ts'

const lineCharsMax = 4 * 1024 * 1024

interface ControlRequest {
  readonly call: keyof SessionControl
  readonly volume?: string
  readonly force?: boolean | undefined
  readonly incoming?: boolean | undefined
}

interface ControlReply {
  readonly result?: unknown
  readonly error?: { readonly code: ErrorCode; readonly message: string; readonly details: ErrorDetails }
}

export interface SessionPaths {
  readonly nbdSocket: string
  readonly controlSocket: string
  /** Has a folder for each volume with a session. */
  readonly spools: string
}

export function sessionPaths(dir: string): SessionPaths {
  const root = resolve(dir)
  return { nbdSocket: join(root, 'nbd.sock'), controlSocket: join(root, 'control.sock'), spools: join(root, 'spools') }
}

function readLine(socket: Socket): Promise<unknown> {
  return new Promise<string>((settle, reject) => {
    let text = ''
    socket.setEncoding('utf8').on('error', reject)
    socket.on('close', () => reject(new Error('the connection ended')))
    socket.on('data', (part: string) => {
      text += part
      if (text.includes('\n')) settle(text)
      if (text.length > lineCharsMax) socket.destroy()
    })
  }).then((line): unknown => JSON.parse(line))
}

/** Each call rejects with UNAVAILABLE and `details.isLocal` if the gateway is not running or ends. It may be repeated. */
export function gatewaySessions(dir: string): SessionControl {
  const path = sessionPaths(dir).controlSocket
  const ask = async <T>(request: ControlRequest, signal?: AbortSignal): Promise<T> => {
    const socket = connect({ path, ...(signal && { signal }) })
    socket.write(`${JSON.stringify(request)}\n`)
    const { result, error } = (await readLine(socket)
      .catch((cause: NodeJS.ErrnoException) => {
        if (signal?.aborted) throw new StoreError('CANCELLED', 'the call to the NBD gateway was cancelled', { cause })
        if (cause.code === 'EACCES') throw new StoreError('PERMISSION_DENIED', `${path} is private: use sudo`)
        const message = `the NBD gateway does not answer at ${path} (${cause.code ?? cause.message}): see its log`
        throw new StoreError('UNAVAILABLE', message, { cause, details: { isLocal: true } })
      })
      .finally(() => socket.destroy())) as ControlReply
    if (error !== undefined) throw new StoreError(error.code, error.message, { details: error.details })
    return result as T
  }
  return {
    begin: (volume, { force, incoming, signal } = {}) => ask({ call: 'begin', volume, force, incoming }, signal),
    end: (volume, { force, signal } = {}) => ask({ call: 'end', volume, force }, signal),
    list: () => ask({ call: 'list' }),
  }
}

/** A caller that leaves cancels its call. */
export function answerControl(socket: Socket, sessions: SessionControl): void {
  const left = new AbortController()
  socket.on('close', () => left.abort()).on('end', () => socket.destroy())
  const serve = async (): Promise<unknown> => {
    const { call, volume = '', force, incoming } = (await readLine(socket)) as ControlRequest
    const options = { force: force === true, incoming: incoming === true, signal: left.signal }
    if (call === 'begin' || call === 'end') return sessions[call](volume, options)
    if (call === 'list') return sessions.list()
    throw new StoreError('INVALID_ARGUMENT', 'the NBD gateway does not know this call: restart it after an update')
  }
  serve().then(
    (result) => socket.end(`${JSON.stringify({ result })}\n`),
    (failure: unknown) => {
      const { code, message, details } = asStoreError(failure, 'a call to the NBD gateway')
      // The caller takes the end of the connection as a gateway that restarts.
      if (code === 'SHUTTING_DOWN') socket.destroy()
      else socket.end(`${JSON.stringify({ error: { code, message, details } })}\n`)
    },
  )
}
