import { createRoot } from "react-dom/client";
import { Chat } from "./chat.jsx";

createRoot(document.querySelector("main")).render(<Chat threadId={location.pathname.slice(1)} />);
