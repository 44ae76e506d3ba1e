/** Fits the text of a message into a receiver's limit, by leaving out its least important lines. */

export interface Line {
  readonly text: string
  /** The lowest ranks stay. */
  readonly rank: number
  /** Its end may be cut off. Advice is never cut, because its warnings come last. */
  readonly isCuttable?: boolean
}

/** The later lines of a paragraph stay only with its first one. */
export type Paragraph = readonly Line[]

export interface SizeLimit {
  readonly max: number
  /** The size of two texts together is the sum of their sizes. */
  readonly sizeOf: (text: string) => number
}

const note = 'This message is shortened. `holdfast doctor` shows all findings and their advice.'
/** One long summary must leave room for its advice. */
const lineShare = 1 / 3

export function textOf(paragraphs: readonly (readonly Pick<Line, 'text'>[])[]): string {
  return paragraphs.flatMap((lines) => lines.map(({ text }) => text).join('\n') || []).join('\n\n')
}

function cut(text: string, { max, sizeOf }: SizeLimit): string {
  if (sizeOf(text) <= max) return text
  let [kept, room] = ['', max - sizeOf('...')]
  for (const character of text) {
    room -= sizeOf(character)
    if (room < 0) break
    kept += character
  }
  return `${kept}...`
}

/** The lines that stay keep their order. */
export function textWithin(paragraphs: readonly Paragraph[], { max, sizeOf }: SizeLimit): string {
  const whole = textOf(paragraphs)
  if (sizeOf(whole) <= max) return whole
  const kept = new Map<Line, Pick<Line, 'text'>>()
  const lines = paragraphs.flatMap((paragraph) => paragraph.map((line) => ({ line, first: paragraph[0] ?? line })))
  let room = max - sizeOf(note)
  for (const { line, first } of lines.sort((a, b) => a.line.rank - b.line.rank)) {
    const text = line.isCuttable === true ? cut(line.text, { max: max * lineShare, sizeOf }) : line.text
    const size = sizeOf(line === first ? `${text}\n\n` : `${text}\n`)
    if (size > room || (line !== first && !kept.has(first))) continue
    kept.set(line, { text })
    room -= size
  }
  return textOf([...paragraphs.map((paragraph) => paragraph.flatMap((line) => kept.get(line) ?? [])), [{ text: note }]])
}
