import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  {
    languageOptions: { ecmaVersion: 2023, globals: globals["shared-node-browser"] },
    rules: {
      "no-empty": ["error", { allowEmptyCatch: true }],
      "no-unused-vars": ["error", { varsIgnorePattern: "^_" }],
      eqeqeq: "error",
      "one-var": ["error", "never"],
    },
  },
  { files: ["tests/*.js", "*.test.js", "**/*.mjs"], languageOptions: { globals: globals.node } },
];
