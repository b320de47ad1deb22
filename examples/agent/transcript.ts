import type { Message } from './model.ts'

export type Outcome = 'done' | 'cancelled' | 'failed'

/** An entry of a conversation's stream. */
export type Event =
  | { type: 'question'; text: string }
  | { type: 'attempt' } // the answer starts, or starts again: its earlier text is void
  | { type: 'text'; text: string }
  | { type: 'end'; outcome: Outcome }

/** The questions, and the text of the latest attempt of each answer. */
export async function transcript(events: AsyncIterable<{ entry: Event }>): Promise<Message[]> {
  const messages: Message[] = []
  let answer: Message = { role: 'assistant', content: '' }
  for await (const { entry } of events) {
    if (entry.type === 'question') {
      answer = { role: 'assistant', content: '' }
      messages.push({ role: 'user', content: entry.text }, answer)
    } else if (entry.type === 'attempt') answer.content = ''
    else if (entry.type === 'text') answer.content += entry.text
  }
  return messages.filter((message) => message.content !== '')
}
