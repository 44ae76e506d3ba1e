/** What the commands of the soak and the ageing test share. */

export function say(line: string): void {
  console.log(`${new Date().toISOString().slice(11, 19)} ${line}`)
}

export function numberOf(name: string, text: string, min: number, max: number): number {
  const value = text.trim() === '' ? Number.NaN : Number(text)
  if (value >= min && value <= max) return value
  throw new Error(`--${name} must be a number from ${min} to ${max}`)
}
