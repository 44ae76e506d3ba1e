/** The root of the bundle: everything that `launch` calls. A module is evaluated only when a process first needs it. */

import { tuneV8 } from '../../drivers/system/v8-compiler.ts'

export async function cli(): Promise<void> {
  const { main } = await import('../cli-program.ts')
  await main()
}

export async function gatewayWorker(): Promise<void> {
  await import('../gateway/worker.ts')
}

export function tune(): void {
  tuneV8()
}
