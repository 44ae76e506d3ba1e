/** Runs a program as a child of this process, in its own process group, and keeps the end of its output. */

import { spawn } from 'node:child_process'

const keptCharacters = 4096
/** Output that the program wrote before it exited is read within this time. */
const unreadMs = 100

export interface ChildRequest {
  readonly command: string
  readonly args: readonly string[]
  readonly env: NodeJS.ProcessEnv
}

export interface ChildEnd {
  /** Undefined when the program did not start or a signal ended it. */
  readonly exitCode: number | undefined
  /** The end of stdout and stderr together; without an exit code, the reason. */
  readonly output: string
}

export interface Child {
  /** Never rejects. */
  readonly ended: Promise<ChildEnd>
  /** Kills the program and everything that it has started. */
  kill(): void
}

/** Forks this process. Code that a storage node runs uses `startChild` of spawner.ts instead. */
export function runChild({ command, args, env }: ChildRequest): Child {
  let group: number | undefined
  const ended = new Promise<ChildEnd>((resolve) => {
    const child = spawn(command, args, { detached: true, env, stdio: ['ignore', 'pipe', 'pipe'] })
    child.on('error', ({ message }) => resolve({ exitCode: undefined, output: message }))
    group = child.pid
    if (group === undefined) return
    let output = ''
    let unread: NodeJS.Timeout | undefined
    const streams = [child.stdout, child.stderr]
    for (const stream of streams) {
      stream.setEncoding('utf8').on('data', (piece: string) => {
        output = (output + piece).slice(-keptCharacters)
      })
    }
    // A background process that the program left behind may hold the output open forever.
    child.on('exit', () => {
      unread = setTimeout(() => {
        for (const stream of streams) stream.destroy()
      }, unreadMs)
    })
    child.on('close', (code, signal) => {
      clearTimeout(unread)
      group = undefined
      resolve(code === null ? { exitCode: undefined, output: `ended by ${signal}` } : { exitCode: code, output })
    })
  }).catch((error: unknown) => ({ exitCode: undefined, output: String(error) }))
  const kill = (): void => {
    try {
      if (group !== undefined) process.kill(-group, 'SIGKILL')
    } catch {
      // The group has already ended.
    }
  }
  return { ended, kill }
}
