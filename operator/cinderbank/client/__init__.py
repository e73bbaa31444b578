"""What the commands and the web page do for a user, with the rights of that user. Nothing here prints."""
