/** The root of the bundle: everything that `launch` calls. A module is evaluated only when a process first needs it. */

export async function cli(): Promise<void> {
  const { main } = await import('../cli-program.ts')
  await main()
}

export async function gatewayWorker(): Promise<void> {
  await import('../gateway/worker.ts')
}

export async function releaseIdleMemory(): Promise<void> {
  const { watchActivity } = await import('../../drivers/system/activity.ts')
  const { releaseWhenIdle } = await import('../../drivers/system/idle-memory.ts')
  const { pieceMemory } = await import('../../wire/byte-pool.ts')
  watchActivity(
    releaseWhenIdle(
      () => performance.now(),
      () => pieceMemory.clear(),
    ),
  )
}
