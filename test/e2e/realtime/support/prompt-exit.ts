/** Shorter than every timeout that a stuck shutdown would wait for. The shortest is Apollo's grace period. */
export const PROMPT_EXIT_MS = 9_500;
