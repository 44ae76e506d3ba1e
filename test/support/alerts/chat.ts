/** An incoming webhook on a machine of the test's network. */

import { readFileSync } from 'node:fs'
import type { Machine } from '../endpoint/network.ts'
import { until } from '../processes.ts'

const port = 8080
const log = '/run/chat'
const program = `
http.createServer((request, response) => {
  require('stream/consumers').json(request).then((body) => {
    fs.appendFileSync('${log}', JSON.stringify(body) + '\\n')
    response.end()
  }, () => response.destroy())
}).listen(${port}, () => console.log('listening'))`

export interface Chat {
  readonly url: string
  /** The JSON body of each request so far. */
  messages(): string[]
}

/** It ends with the machine. */
export async function startChat(machine: Machine, address: string): Promise<Chat> {
  machine.write(log, '')
  const running = machine.spawn([process.execPath, '-e', program])
  await until('the chat listens', () => running.output.includes('listening'))
  return {
    url: `http://${address}:${port}/hook`,
    messages: () => readFileSync(`/proc/${machine.pid}/root${log}`, 'utf8').split('\n').slice(0, -1),
  }
}
