/** The HttpClient port over node:http, with connections that are kept open. */

import type { ClientRequest, IncomingMessage } from 'node:http'
import { onAbort } from '../../base/async/on-abort.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { HttpHeaders, HttpResponse, OpenHttpClient } from '../../ports/http/client.ts'
import { readBuffered } from '../net/read-buffered.ts'
import { failureOf, HttpRoute } from './http-route.ts'

/** A server that refuses a large body closes the connection, and its reason is lost unless the body waits. */
const askFirstBytes = 2 ** 20
/** Not every server answers `Expect`. */
const askFirstMs = 1000

function sendBody(request: ClientRequest, body: readonly Uint8Array[], asksFirst: boolean): void {
  const write = (): void => {
    for (const piece of body) request.write(piece)
    request.end()
  }
  if (!asksFirst) return write()
  const stopWaiting = (): void => {
    clearTimeout(timer)
    request.off('continue', proceed)
  }
  const proceed = (): void => {
    stopWaiting()
    write()
  }
  const timer = setTimeout(proceed, askFirstMs)
  request.once('continue', proceed).once('response', stopWaiting).once('close', stopWaiting)
}

async function* bodyOf(message: IncomingMessage, cause: () => StoreError | undefined): AsyncGenerator<Uint8Array> {
  try {
    // A small body has usually arrived with its headers, and needs no stream iterator.
    if (message.complete && !message.destroyed) {
      const whole = readBuffered(message)
      message.resume()
      if (whole !== null) yield whole
    } else yield* message as AsyncIterable<Buffer>
  } catch {
    throw cause() ?? new StoreError('UNAVAILABLE', 'the body was cut short')
  }
}

function exchange(request: ClientRequest, stallMs: number, signal: AbortSignal): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    let message: IncomingMessage | undefined
    let cause: StoreError | undefined
    const end = (error: StoreError): void => {
      cause ??= error
      reject(error)
      // Given the error, a socket whose response has just ended would emit it with no listener left.
      request.destroy()
    }
    const abort = (): void => end(asStoreError(signal.reason, 'send a request'))
    const stopListening = onAbort(signal, abort)
    if (signal.aborted) abort()
    request.once('socket', (socket) => {
      let isOpen = true
      const onIdle = (): void => {
        // Unread bytes mean that the caller is slow, not the server.
        if (message !== undefined && message.readableLength > 0) return void socket.setTimeout(stallMs)
        // The kernel may hold bytes after a pause or a blocked event loop, so the socket is polled once more.
        const { bytesRead } = socket
        setImmediate(() => {
          if (!isOpen || socket.bytesRead !== bytesRead) return
          end(new StoreError('TIMEOUT', `nothing arrived for ${stallMs / 1000} s`))
        })
      }
      socket.setTimeout(stallMs).on('timeout', onIdle)
      request.once('close', () => {
        isOpen = false
        socket.off('timeout', onIdle)
      })
    })
    request.on('error', (error) => reject(failureOf(error)))
    request.once('close', () => {
      stopListening()
      if (message === undefined) reject(new StoreError('UNAVAILABLE', 'the connection closed without a response'))
    })
    request.once('response', (response) => {
      message = response
      response.on('error', () => undefined) // the reader of the body gets it
      if (!request.writableEnded) response.once('end', () => request.destroy())
      const hasNoBody = request.method === 'HEAD' || response.statusCode === 204
      resolve({
        status: response.statusCode ?? 0,
        headers: response.headers as HttpHeaders,
        body: bodyOf(response, () => cause),
        discard: () => void (hasNoBody || response.complete ? response.resume() : response.destroy()),
      })
    })
  })
}

export const openHttpClient: OpenHttpClient = ({ ca, stallMs }) => {
  /** By origin. A client serves one store, which may have a host name for each bucket. */
  const routes = new Map<string, HttpRoute>()
  return {
    send: async (given, signal) => {
      if (signal.aborted) throw asStoreError(signal.reason, 'send a request')
      const { method, origin, target: path, body } = given
      const bytes = body?.reduce((sum, piece) => sum + piece.length, 0) ?? 0
      // With `Expect`, Node writes the headers as UTF-8, which changes every byte above 0x7f.
      const asksFirst = bytes > askFirstBytes && !/[\x80-\xff]/.test(Object.values(given.headers).join(''))
      const framing = body && { 'content-length': String(bytes), ...(asksFirst && { expect: '100-continue' }) }
      const headers = framing ? { ...given.headers, ...framing } : given.headers
      const route = routes.get(origin) ?? new HttpRoute(origin, { ca })
      routes.set(origin, route)
      return await route.send(
        { method, path, headers, isRepeatable: method === 'GET' || method === 'HEAD' },
        (request) => {
          const response = exchange(request, stallMs, signal)
          sendBody(request, body ?? [], asksFirst)
          return response
        },
      )
    },
    close: () => {
      for (const route of routes.values()) route.close()
    },
  }
}
