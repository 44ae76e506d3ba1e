/**
 * The socket between `holdfast server --systemd` and the server that the unit starts. The server gets the options and
 * secrets of this one start, and reports how it goes.
 *
 * Invariant: they are in no file, command line or journal, and a start after the end of the command does not get them.
 */

import { once } from 'node:events'
import { chmodSync, chownSync, existsSync, mkdirSync, realpathSync, rmSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { dirname } from 'node:path'
import { createInterface } from 'node:readline'
import type { Environment } from '../../../config/environment.ts'
import type { ConfigValues } from '../../../config/values.ts'
import { type ErrorCode, StoreError } from '../../../model/errors.ts'

/** Only root can create it. */
export const setupSocketPath = '/run/holdfast-setup/socket'
/** A suspended command must not keep the server from starting. */
const requestMs = 10_000
const reportBytesMax = 2 ** 24

/** The command and the server may be of different releases, so these two types may only gain fields. */
export interface SetupRequest {
  /** The data directory, without symbolic links. */
  readonly dir: string
  readonly options: ConfigValues['byName']
  readonly variables: Environment
}

export type SetupReport =
  | { readonly kind: 'started' }
  | { readonly kind: 'line'; readonly text: string }
  | { readonly kind: 'ready'; readonly json: object; readonly text: string }
  | { readonly kind: 'failed'; readonly code: ErrorCode; readonly message: string }

export interface SetupLink {
  readonly request: SetupRequest
  /** Does nothing once the command has ended. */
  readonly report: (report: SetupReport) => void
}

function send(socket: Socket, message: SetupRequest | SetupReport): void {
  if (socket.writable) socket.write(`${JSON.stringify(message)}\n`)
}

function receive(socket: Socket, onMessage: (message: unknown) => void): void {
  socket.on('error', () => undefined).on('data', () => socket.bytesRead > reportBytesMax && socket.destroy())
  createInterface({ input: socket })
    .on('error', () => undefined)
    .on('line', (line) => {
      try {
        onMessage(JSON.parse(line))
      } catch {
        socket.destroy()
      }
    })
}

/** The server's side. Undefined unless a command waits for the server of `dir`. It leaves the thread pool unstarted. */
export async function askSetup(dir: string, path: string = setupSocketPath): Promise<SetupLink | undefined> {
  if (!existsSync(path) || !existsSync(dir)) return undefined
  const socket = connect(path).setTimeout(requestMs, () => socket.destroy())
  const request = await new Promise<SetupRequest | undefined>((resolve) => {
    receive(socket, (message) => resolve(message as SetupRequest))
    socket.once('close', () => resolve(undefined))
  })
  if (request?.dir !== realpathSync(dir)) return void socket.destroy()
  send(socket.setTimeout(0).unref(), { kind: 'started' })
  return { request, report: (report) => send(socket, report) }
}

/** The command's side, open to the user `uid` only. Resolves to the function that closes it. Throws LOCKED. */
export async function offerSetup(
  { path, uid }: { readonly path: string; readonly uid: number },
  request: SetupRequest,
  onReport: (report: SetupReport) => void,
): Promise<() => void> {
  const probe = connect(path)
  const isTaken = await once(probe, 'connect').then(Boolean, () => false)
  probe.destroy()
  if (isTaken) throw new StoreError('LOCKED', 'another "holdfast server --systemd" is running: wait for it, or stop it')
  rmSync(dirname(path), { recursive: true, force: true })
  mkdirSync(dirname(path), { mode: 0o700 })
  const sockets = new Set<Socket>()
  const server = createServer((socket) => {
    sockets.add(socket.once('close', () => sockets.delete(socket)))
    receive(socket, (message) => onReport(message as SetupReport))
    send(socket, request)
  })
  await once(server.listen(path), 'listening')
  chmodSync(path, 0o600)
  chownSync(path, uid, -1)
  chmodSync(dirname(path), 0o711)
  return () => {
    for (const socket of sockets) socket.destroy()
    server.close()
    rmSync(dirname(path), { recursive: true, force: true })
  }
}
